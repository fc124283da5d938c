// Whoever waits for the end of a command: what is waited for on behalf of one that has gone is
// dropped, since nobody would hear of it. Any thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace storpool {
class DryRunAnswer;
}  // namespace storpool

namespace storpool::metadata {

class Visitor;

struct ChangePreview {
  bool is_dry_run() const { return !digest.has_value(); }

  std::optional<std::string> digest;     // that the effects of a bound change must have
  std::shared_ptr<DryRunAnswer> answer;  // of a dry run, once its command was previewed
};

class Caller {
 public:
  // One that never goes.
  Caller() = default;
  // One that is there as long as somebody owns what `present` points to.
  explicit Caller(std::weak_ptr<const void> present)
      : may_go_(true), present_(std::move(present)) {}

  bool gone() const { return may_go_ && present_.expired(); }
  // The same one, but it never goes.
  Caller Staying() const {
    Caller staying = *this;
    staying.may_go_ = false;
    return staying;
  }

  // The same one, known to be `visitor`.
  Caller As(std::shared_ptr<const Visitor> visitor) const {
    Caller known = *this;
    known.visitor_ = std::move(visitor);
    return known;
  }
  // nullptr: nobody has said who it is.
  const Visitor* visitor() const { return visitor_.get(); }

  // The same caller, with the ID that it gives every attempt at one change (lib/api/repeats.h).
  Caller WithRequestId(std::string id) const {
    Caller named = *this;
    named.request_id_ = std::move(id);
    return named;
  }
  const std::string& request_id() const { return request_id_; }  // empty: none

  // The same caller, confined to the objects of a project.
  Caller InProject(std::string project) const {
    Caller confined = *this;
    confined.project_ = std::move(project);
    return confined;
  }
  const std::string& project() const { return project_; }  // empty: none

  // The same caller, whose change is only previewed, or bound to a preview.
  Caller Previewing(std::shared_ptr<ChangePreview> preview) const {
    Caller previewing = *this;
    previewing.preview_ = std::move(preview);
    return previewing;
  }
  ChangePreview* preview() const { return preview_.get(); }  // nullptr: an ordinary change
  bool is_dry_run() const { return preview_ != nullptr && preview_->is_dry_run(); }

 private:
  bool may_go_ = false;
  std::weak_ptr<const void> present_;
  std::shared_ptr<const Visitor> visitor_;
  std::string request_id_;
  std::string project_;
  std::shared_ptr<ChangePreview> preview_;
};

}  // namespace storpool::metadata
