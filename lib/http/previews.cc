#include "lib/http/previews.h"

#include <memory>
#include <utility>

#include "lib/api/wrapped_changes.h"
#include "lib/json/previews.h"

namespace storpool::http {
namespace {

class PreviewedCommands final : public api::Commands {
 public:
  PreviewedCommands(api::Commands& inner, std::optional<std::string> digest)
      : inner_(inner), digest_(std::move(digest)) {}

  const std::optional<DryRunAnswer>& dry_run() const { return dry_run_; }

  void Run(const google::protobuf::Message& request,
           std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
           Ended ended) override {
    if (api::MethodOf(request).is_query()) {
      return inner_.Run(request, std::move(answer), std::move(caller), std::move(ended));
    }
    if (digest_) {
      auto unpack = [answer, ended = std::move(ended)](
                        const absl::StatusOr<BoundChangeAnswer>& bound) mutable {
        if (bound.ok()) bound->answer().UnpackTo(answer.get());
        ended(bound.status());
      };
      return inner_.Call(api::BoundChangeOf(request, *digest_), {std::move(unpack), caller});
    }
    auto keep = [this, ended = std::move(ended)](absl::StatusOr<DryRunAnswer> given) mutable {
      if (!given.ok()) return ended(given.status());
      dry_run_ = *std::move(given);
      ended(absl::AbortedError("this is a dry run"));  // It ends the call.
    };
    inner_.Call(api::DryRunOf(request), {std::move(keep), std::move(caller)});
  }
  void Backup(api::Done<BackupPieces> done) override { inner_.Backup(std::move(done)); }
  uint64_t generation() const override { return inner_.generation(); }
  bool runs_here() const override { return inner_.runs_here(); }

 private:
  api::Commands& inner_;
  const std::optional<std::string> digest_;
  std::optional<DryRunAnswer> dry_run_;
};

}  // namespace

Run WithPreview(Run run, std::optional<std::string> digest) {
  return [run = std::move(run), digest = std::move(digest)](api::Commands& commands,
                                                            Finish finish) mutable {
    const auto previewed = std::make_shared<PreviewedCommands>(commands, digest);
    metadata::Caller caller = finish.caller();
    auto end = [previewed, finish = std::move(finish)](absl::StatusOr<Render> render) mutable {
      const std::optional<DryRunAnswer>& dry_run = previewed->dry_run();
      if (!dry_run) return finish(std::move(render));
      finish(Render([answer = *dry_run] { return json::JsonOf(answer); }));
    };
    run(*previewed, {std::move(end), std::move(caller)});
  };
}

}  // namespace storpool::http
