// A fake cluster with two projects, which tests call with requests in text format.
#pragma once

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "lib/api/admin.h"
#include "lib/metadata/leader/testing/fake_cluster.h"

namespace storpool::api {

using google::protobuf::Message;

struct Prototypes {
  const Message *request, *answer;
};

inline const std::map<std::string, Prototypes>& PrototypesByMethod() {
  static const auto* const all = new std::map<std::string, Prototypes>{
#define SP_ADMIN_METHOD(name, Request, Answer) \
  {#name, {&Request::default_instance(), &Answer::default_instance()}},
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
  };
  return *all;
}

inline std::unique_ptr<Message> RequestOf(const std::string& method, const std::string& text) {
  std::unique_ptr<Message> request(PrototypesByMethod().at(method).request->New());
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, request.get())) << text;
  return request;
}

// Projects "acme" and "other", each with a token of its name. Client 1 is acme's.
class Tenants {
 public:
  explicit Tenants(uint32_t level = model::kClusterLevelMax) {
    cluster.Standard();
    cluster.AddClient(1, "acme-host");
    cluster.Run(Duration::Millis(200));
    admin_ = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), Admin::Self());
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(level);
    EXPECT_EQ(cluster.Do(raise).status(), absl::OkStatus());
    cluster.client(1).Start();
    cluster.Run(Duration::Seconds(1));
    metadata::Command command;
    command.mutable_lock();
    EXPECT_TRUE(cluster.Do(command).ok());
    for (const std::string name : {"acme", "other"}) {
      Must("ProjectCreate", "name: '" + name + "' settings { templates: 't' }");
      metadata::TokenRecord& record = *command.mutable_create_token();
      record.set_digest(name);
      record.mutable_token()->set_name(name);
      record.mutable_token()->set_project(name);
      record.mutable_token()->set_role(ACCESS_ROLE_OPERATE);
      EXPECT_EQ(cluster.Do(command).status(), absl::OkStatus());
    }
    Must("ProjectAssign", "project: 'acme' host: 'acme-host'");
    Must("SettingsUpdate", "settings { trash_retention_seconds: 100000 }");
  }

  // `group` outlives this.
  void ShareLog(MetadataGroup& group) {
    Admin::Self self;
    self.group = &group;
    admin_ = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(), self);
  }

  using Result = std::optional<absl::StatusOr<std::string>>;
  // `token`: empty for an admin.
  void Begin(const Message& request, const std::string& token, Result& result) {
    auto visitor = std::make_shared<metadata::Visitor>();
    visitor->set_key(token.empty() ? metadata::Visitor::SECRET : metadata::Visitor::TOKEN);
    visitor->set_token_digest(token);
    const std::shared_ptr<Message> answer(
        PrototypesByMethod().at(std::string(MethodOf(request).name)).answer->New());
    admin_->Run(request, answer, metadata::Caller().As(visitor), [&result, answer](absl::Status s) {
      result = s.ok() ? absl::StatusOr<std::string>(answer->ShortDebugString()) : s;
    });
  }
  absl::StatusOr<std::string> Ask(const Message& request, const std::string& token) {
    Result result;
    Begin(request, token, result);
    for (int i = 0; i < 2000 && !result; ++i) cluster.Run(Duration::Millis(50));
    return result.value_or(absl::InternalError("no answer"));
  }
  absl::StatusOr<std::string> Ask(const std::string& method, const std::string& text,
                                  const std::string& token = "acme") {
    return Ask(*RequestOf(method, text), token);
  }
  std::string Must(const std::string& method, const std::string& text,
                   const std::string& token = "") {
    const absl::StatusOr<std::string> answer = Ask(method, text, token);
    EXPECT_EQ(answer.status(), absl::OkStatus()) << method << " " << text;
    return answer.value_or("");
  }
  std::string Refusal(const std::string& method, const std::string& text,
                      const std::string& token = "acme") {
    return Ask(method, text, token).status().ToString();
  }
  std::string IdOf(const std::string& name) {
    return "~" + cluster.state().FindVolume(name).value().global_id();
  }

  metadata::FakeCluster cluster;

 private:
  std::unique_ptr<Admin> admin_;
};

}  // namespace storpool::api
