// Errors that carry their remedies as a payload.
//
// Invariant: the message has the text of each remedy, so a reader may ignore the payload.
// The payload also has the words before each text, so that the message can be built again.
#pragma once

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "lib/remedy/remedy.h"

namespace storpool::remedy {

using Remedies = google::protobuf::RepeatedPtrField<Remedy>;

// `cause`, with `separator` and the remedy's text appended to its message.
absl::Status Advise(const absl::Status& cause, const Remedy& remedy, const char* separator = "; ");

// Advise(Busy("it is not locked"), "run '{command}' first", {"storpoolctl access lock"})
absl::Status Advise(const absl::Status& cause, std::string text, const Steps& steps,
                    const char* separator = "; ");

Remedies RemediesOf(const absl::Status& status);
// For a status whose message already has their texts. One for the caller must be at its end.
absl::Status WithRemedies(absl::Status status, const Remedies& remedies);

// Lets `render` word the remedies that are done at a daemon's host, and updates the message.
absl::Status RenderForHosts(const absl::Status& status, const std::function<void(Remedy&)>& render);
// Likewise those that change the refused request, for its sender.
absl::Status RenderForCaller(const absl::Status& status, const Runner& caller);

}  // namespace storpool::remedy
