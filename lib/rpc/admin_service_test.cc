// Commands over loopback: answers and errors arrive as metadata gave them.
#include "lib/rpc/admin_service.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/message.h>
#include <google/protobuf/text_format.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/metadata/state/errors.h"
#include "lib/remedy/refusal.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/api_error.h"
#include "lib/rpc/command_error.h"
#include "lib/rpc/testing/open_access.h"
#include "storpool/v1/service.grpc.pb.h"

namespace storpool::rpc {
namespace {

TEST(ToGrpc, KeepsNameTextAndCode) {
  const struct {
    absl::Status status;
    const char* name;
    bool transient;
  } cases[] = {
      {metadata::ObjectDoesNotExist("volume a is not there"), "objectDoesNotExist", false},
      {metadata::ObjectExists("volume a is there"), "objectExists", false},
      {metadata::Busy("it is attached"), "busy", false},
      {metadata::BusyForNow("wait"), "busy", true},
      {metadata::InvalidParam("size"), "invalidParam", false},
      {metadata::InsufficientResources("no room"), "insufficientResources", false},
      {absl::InternalError("what?"), "internalError", false},
  };
  for (const auto& c : cases) {
    const grpc::Status sent = ToGrpc(c.status);
    EXPECT_EQ(static_cast<int>(sent.error_code()), c.status.raw_code());
    const ApiError error = ErrorOf(sent);
    EXPECT_EQ(error.name(), c.name);
    EXPECT_EQ(error.descr(), std::string(c.status.message()));
    EXPECT_EQ(error.transient(), c.transient) << c.name;
  }
  EXPECT_TRUE(ToGrpc(absl::OkStatus()).ok());
}

// google.rpc.Status, as its own library describes it; in a pool of its own, so that no other
// program meets a second one.
class GoogleStatus {
 public:
  GoogleStatus() : pool_(google::protobuf::DescriptorPool::generated_pool()), factory_(&pool_) {
    google::protobuf::FileDescriptorProto file;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(
        R"(name: "google/rpc/status.proto" package: "google.rpc" syntax: "proto3"
           dependency: "google/protobuf/any.proto"
           message_type {
             name: "Status"
             field { name: "code" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 }
             field { name: "message" number: 2 label: LABEL_OPTIONAL type: TYPE_STRING }
             field { name: "details" number: 3 label: LABEL_REPEATED type: TYPE_MESSAGE
                     type_name: ".google.protobuf.Any" }
           })",
        &file));
    const auto* built = pool_.BuildFile(file);
    message_.reset(factory_.GetPrototype(built->message_type(0))->New());
  }
  // Without what it does not know.
  std::string Read(const std::string& bytes) {
    EXPECT_TRUE(message_->ParseFromString(bytes));
    message_->DiscardUnknownFields();
    return message_->ShortDebugString();
  }

 private:
  google::protobuf::DescriptorPool pool_;
  google::protobuf::DynamicMessageFactory factory_;
  std::unique_ptr<google::protobuf::Message> message_;
};

// Go's status package answers Internal, and Python's grpc_status fails, if it is anything else.
TEST(ToGrpc, DetailsAreAStatusAsGoogleHasIt) {
  const grpc::Status sent = ToGrpc(metadata::BusyForNow("volume a is open"));
  EXPECT_EQ(GoogleStatus().Read(sent.error_details()),
            "code: 14 message: \"volume a is open\" details { "
            "[type.googleapis.com/storpool.ApiError] { "
            "name: \"busy\" descr: \"volume a is open\" transient: true } }");
  // As programs of the first release read it.
  ApiError error;
  ASSERT_TRUE(error.ParseFromString(sent.error_details()));
  error.DiscardUnknownFields();
  EXPECT_EQ(error.ShortDebugString(), "name: \"busy\" descr: \"volume a is open\" transient: true");
}

TEST(ToGrpc, CutsWhatDoesNotFitIntoHeaders) {
  std::string text = "a";
  while (text.size() < 9000) text += "\u00e9";  // two bytes each
  const grpc::Status sent = ToGrpc(metadata::Busy(text));
  EXPECT_LT(sent.error_details().size() + sent.error_message().size(), 5000u);
  EXPECT_EQ(ErrorOf(sent).descr(), sent.error_message());
  EXPECT_TRUE(sent.error_message().ends_with("\u00e9...")) << sent.error_message();
}

absl::Status Advised(size_t text_bytes) {
  const absl::Status busy =
      About({kinds::kVolume, "a"}, Because(reasons::kWriteLocked, metadata::Busy("locked")));
  return remedy::Advise(busy, remedy::AtNode(3, remedy::Do::RESTART, std::string(text_bytes, 'x')));
}

TEST(ToGrpc, AForwardedErrorKeepsReasonObjectsAndRemedies) {
  for (const size_t text_bytes : {10, 800}) {
    const absl::Status error = Advised(text_bytes);
    EXPECT_EQ(metadata::ToApiError(FromGrpc(ToGrpc(error))).DebugString(),
              metadata::ToApiError(error).DebugString());
  }
}

TEST(ToGrpc, ALongErrorKeepsItsSteps) {
  const grpc::Status sent = ToGrpc(Advised(5000));
  EXPECT_LT(sent.error_details().size() * 4 / 3 + sent.error_message().size(), 7000u);
  const ApiError error = ErrorOf(sent);
  ASSERT_EQ(error.remedies_size(), 1);
  EXPECT_EQ(error.remedies(0).steps(0).action(), RemedyStep::RESTART);
  EXPECT_EQ(error.remedies(0).commands_size(), 1);
  EXPECT_EQ(error.objects_size(), 1);
  const std::string name(9000, 'x');
  EXPECT_LT(ToGrpc(metadata::ObjectExists({kinds::kVolume, name}, name)).error_details().size(),
            3000u);
}

TEST(ToGrpc, LeavesNoPartOfACommand) {
  const std::string text = "run:\n  first\n  chown -R /" + std::string(2000, 'x');
  EXPECT_EQ(ToGrpc(metadata::Busy(text)).error_message(), "run:\n  first\n...");
}

TEST(ErrorOf, MakesOneForErrorsFromElsewhere) {
  const ApiError away = ErrorOf({grpc::StatusCode::UNAVAILABLE, "connection refused"});
  EXPECT_EQ(away.name(), "internalError");
  EXPECT_EQ(away.descr(), "connection refused");
  EXPECT_TRUE(away.transient());
  const ApiError garbled = ErrorOf({grpc::StatusCode::INTERNAL, "text", "\xff\xff garbled"});
  EXPECT_EQ(garbled.descr(), "text");
  EXPECT_FALSE(garbled.transient());
}

// A leader in memory, whose commands come over gRPC. The test's thread is metadata's reactor; the
// caller is another thread, as gRPC's own are.
class AdminServiceTest : public testing::Test {
 protected:
  AdminServiceTest()
      : admin_((cluster_.Standard(), cluster_.leader()), reactor_.clock(),
               api::Admin::Self{"here", "0"}),
        service_(reactor_, admin_, TestAuthenticator()) {
    grpc::ServerBuilder builder;
    int port = 0;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    builder.RegisterService(&service_);
    server_ = builder.BuildAndStart();
    channel_ =
        grpc::CreateChannel(absl::StrCat("127.0.0.1:", port), grpc::InsecureChannelCredentials());
    stub_ = storpool::Admin::NewStub(channel_);
  }
  ~AdminServiceTest() override { server_->Shutdown(); }

  // By the stub that gRPC generates, which programs of others use.
  template <class Request, class Answer>
  grpc::Status Call(grpc::Status (storpool::Admin::Stub::*method)(grpc::ClientContext*,
                                                                  const Request&, Answer*),
                    const Request& request, Answer& answer) {
    return Await([&](grpc::ClientContext& context) {
      return ((*stub_).*method)(&context, request, &answer);
    });
  }

  grpc::Status Await(const std::function<grpc::Status(grpc::ClientContext& context)>& call) {
    grpc::Status status;
    std::atomic<bool> ended = false;
    std::thread caller([&] {
      grpc::ClientContext context;
      status = call(context);
      ended = true;
      reactor_.Post([] {});
    });
    EXPECT_TRUE(reactor_.RunUntil(
        [&] {
          cluster_.Run(Duration::Millis(50));
          return ended.load();
        },
        Duration::Seconds(30)));
    caller.join();
    return status;
  }

  // Metadata's time goes on, whether somebody asks it something or not.
  bool RunUntil(const std::function<bool()>& over) {
    for (int turn = 0; turn < 1000 && !over(); ++turn) {
      reactor_.RunUntil([] { return false; }, Duration::Millis(20));
      cluster_.Run(Duration::Millis(50));
    }
    return over();
  }
  void StopServer() {
    std::atomic<bool> stopped = false;
    std::thread stopper([&] {
      server_->Shutdown(std::chrono::system_clock::now() + std::chrono::milliseconds(100));
      stopped = true;
    });
    EXPECT_TRUE(RunUntil([&] { return stopped.load(); }));
    stopper.join();
  }

  env::PosixReactor reactor_;
  metadata::FakeCluster cluster_;
  api::Admin admin_;
  AdminService service_;
  std::unique_ptr<grpc::Server> server_;
  std::shared_ptr<grpc::Channel> channel_;
  std::unique_ptr<storpool::Admin::Stub> stub_;
};

TEST_F(AdminServiceTest, ErrorsArriveWithTheirDetails) {
  VolumeInfoRequest request;
  request.set_name("missing");
  VolumeInfoAnswer answer;
  const grpc::Status status = Call(&storpool::Admin::Stub::VolumeInfo, request, answer);
  EXPECT_EQ(status.error_code(), grpc::StatusCode::NOT_FOUND);
  const ApiError error = ErrorOf(status);
  EXPECT_EQ(error.name(), "objectDoesNotExist");
  EXPECT_NE(error.descr().find("missing"), std::string::npos);
  request.set_name(std::string(9000, 'x'));  // more than headers may hold
  EXPECT_EQ(ErrorOf(Call(&storpool::Admin::Stub::VolumeInfo, request, answer)).name(),
            "objectDoesNotExist");
}

TEST_F(AdminServiceTest, AnswersArrive) {
  StatusAnswer answer;
  ASSERT_TRUE(Call(&storpool::Admin::Stub::Status, StatusRequest(), answer).ok());
  EXPECT_GT(answer.ByteSizeLong(), 0u);
}

// A line of service.proto that is not served, or whose request has another name, fails here.
TEST_F(AdminServiceTest, ServesEachMethodByTheNameOfItsRequest) {
  using google::protobuf::Message;
  const auto* service =
      google::protobuf::DescriptorPool::generated_pool()->FindServiceByName("storpool.Admin");
  ASSERT_NE(service, nullptr);
  const auto make = [](const google::protobuf::Descriptor* type) {
    return std::unique_ptr<Message>(
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
  };
  EXPECT_GT(service->method_count(), 30);
  for (int i = 0; i < service->method_count(); ++i) {
    const google::protobuf::MethodDescriptor& method = *service->method(i);
    if (method.name() == "Watch") continue;  // that of Changes, again and again
    EXPECT_EQ(method.input_type()->name(), method.name() + "Request");
    const std::unique_ptr<Message> request = make(method.input_type());
    const std::unique_ptr<Message> answer = make(method.output_type());
    const grpc::Status status = Await([&](grpc::ClientContext& context) {
      if (!method.server_streaming()) return CallAdmin(*channel_, context, *request, *answer);
      return ReadBackup(*channel_, context, [](const std::string&) { return true; });
    });
    // These are served, and say that this fixture has no audit log and no cluster file.
    if (method.name() == "AuditList" || method.name().starts_with("JoinToken") ||
        method.name() == "RestrictedJoin") {
      EXPECT_FALSE(status.error_details().empty()) << method.full_name();
    } else {
      EXPECT_NE(status.error_code(), grpc::StatusCode::UNIMPLEMENTED) << method.full_name();
    }
  }
}

TEST_F(AdminServiceTest, AWatchBeginsAtOnceAndGoesOnUntilAStop) {
  std::atomic<int> answers = 0;
  std::vector<ChangesAnswer> heard;
  grpc::Status status;
  std::thread follower([&] {
    grpc::ClientContext context;
    const auto stream = stub_->Watch(&context, ChangesRequest());
    ChangesAnswer answer;
    while (stream->Read(&answer)) {
      heard.push_back(answer);
      ++answers;
    }
    status = stream->Finish();
  });
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(RunUntil([&] { return answers == i + 1; }));
    ASSERT_TRUE(cluster_.CreateVolume(absl::StrCat("w", i)).ok());
  }
  StopServer();
  follower.join();
  EXPECT_FALSE(status.ok());
  ASSERT_GE(heard.size(), 3u);
  EXPECT_EQ(heard[0].changes_size(), 0);
  for (int i : {1, 2}) {
    ASSERT_EQ(heard[i].changes_size(), 1);
    EXPECT_EQ(heard[i].changes(0).volume().volume().name(), absl::StrCat("w", i - 1));
  }
}

// Without a client the attachment waits; whoever asked for it does not keep the server.
TEST_F(AdminServiceTest, AStopEndsWhatIsWaitedFor) {
  cluster_.AddClient(1);
  cluster_.client(1).Kill(true);
  ASSERT_TRUE(cluster_.CreateVolume("v").ok());
  std::atomic<bool> answered = false;
  grpc::Status status;
  std::thread caller([&] {
    grpc::ClientContext context;
    AttachRequest request;
    request.set_volume("v");
    request.set_client(1);
    AttachAnswer answer;
    status = stub_->Attach(&context, request, &answer);
    answered = true;
  });
  ASSERT_TRUE(RunUntil([&] { return !cluster_.state().attachments().empty(); }));
  EXPECT_FALSE(answered);
  StopServer();
  caller.join();
  EXPECT_FALSE(status.ok());
}

TEST(CallBudget, RefusesLargeCallsFirstAndOnlyWhileOthersAreOpen) {
  CallBudget budget;
  const auto parse = [&](size_t name_bytes) {
    VolumeInfoRequest request;
    request.set_name(std::string(name_bytes, 'x'));
    const grpc::Slice slice(request.SerializeAsString());
    return budget.Parse(grpc::ByteBuffer(&slice, 1), request).status().code();
  };
  EXPECT_EQ(parse(CallBudget::kRequestBytesMax), absl::StatusCode::kResourceExhausted);
  CallBudget::Charge others = budget.Add(CallBudget::kBytes - (1 << 20));
  EXPECT_EQ(parse(1 << 20), absl::StatusCode::kUnavailable);
  EXPECT_EQ(parse(100), absl::StatusCode::kOk);
  others.reset();
  EXPECT_EQ(parse(1 << 20), absl::StatusCode::kOk);
}

}  // namespace
}  // namespace storpool::rpc
