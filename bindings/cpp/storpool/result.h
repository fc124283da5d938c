// Errors of the C++ API. Every call that can fail returns a Result, modelled on std::expected:
//
//   auto volume = cluster.GetVolume("db");
//   if (!volume) std::cerr << volume.error().what() << '\n';   // test it,
//   auto device = volume.value().Open().value();               // or let value() throw the Error
#pragma once

#include <storpool.h>

#include <cstdio>
#include <cstdlib>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <variant>
#include <vector>

// The inline namespace lets a program also link the generated gRPC messages, which have some of the
// same names. One source file cannot include both.
namespace storpool::inline v1 {

enum class ErrorCode {
  kInvalidArgument = SP_EINVAL,
  kNotFound = SP_ENOENT,
  kExists = SP_EEXIST,             // a name is taken, or a disk holds other data
  kPermissionDenied = SP_EACCES,   // a wrong secret, or a write to a read-only device
  kBusy = SP_EBUSY,                // in use or locked
  kNoSpace = SP_ENOSPC,            // too little free space, or too few failure domains
  kDataLoss = SP_EIO,              // all copies are damaged or lost
  kFenced = SP_EFENCED,            // the device was detached by force; open it again if appropriate
  kTimedOut = SP_ETIMEDOUT,        // no answer in time; a change may still have been made
  kUnavailable = SP_EUNAVAILABLE,  // closing, inherited through fork(), or at a process limit
  kDeadlock = SP_EDEADLOCK,        // a blocking call in a callback
  kNotSupported = SP_ENOTSUP,
  kInternal = SP_EINTERNAL,
};

struct Remedy {
  std::string text, commands, machine;
};

// sp_error_details of <storpool.h> describes the members.
struct ErrorDetails {
  struct Object {
    std::string kind, name;
  };
  std::string reason;
  std::vector<Object> objects;
  std::vector<Remedy> remedies;
  std::string json;
};

// code() and details() are for programs. what() is for people: the object, the cause and the
// remedy.
class Error : public std::runtime_error {
 public:
  Error(ErrorCode code, const std::string& message, ErrorDetails details = {})
      : std::runtime_error(message),
        code_(code),
        details_(std::make_shared<ErrorDetails>(std::move(details))) {}

  ErrorCode code() const { return code_; }
  const ErrorDetails& details() const { return *details_; }
  int errno_value() const { return sp_errno(static_cast<int>(code_)); }

  // Throws this error. In a program built without exceptions, prints it and aborts.
  [[noreturn]] void Throw() const {
#ifdef __cpp_exceptions
    throw *this;
#else
    std::fprintf(stderr, "%s\n", what());
    std::abort();
#endif
  }

 private:
  ErrorCode code_;
  std::shared_ptr<const ErrorDetails> details_;  // Copying an exception must not throw.
};

// A T or an Error.
template <class T = void>
class [[nodiscard]] Result {
 public:
  Result(T value) : state_(std::move(value)) {}
  Result(Error error) : state_(std::move(error)) {}

  bool ok() const { return state_.index() == 0; }
  explicit operator bool() const { return ok(); }
  // Requires !ok().
  const Error& error() const { return std::get<Error>(state_); }

  // These throw the error if there is one. A temporary gives up its value, so
  // `for (auto& volume : cluster.ListVolumes().value())` is safe.
  T& value() & { return ValueOf(*this); }
  const T& value() const& { return ValueOf(*this); }
  T value() && { return std::move(ValueOf(*this)); }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }

 private:
  template <class Self>
  static auto& ValueOf(Self& self) {
    if (!self.ok()) self.error().Throw();
    return std::get<0>(self.state_);
  }

  std::variant<T, Error> state_;
};

// Success or an Error.
template <>
class [[nodiscard]] Result<void> {
 public:
  Result() = default;
  Result(Error error) : state_(std::move(error)) {}

  bool ok() const { return state_.index() == 0; }
  explicit operator bool() const { return ok(); }
  const Error& error() const { return std::get<Error>(state_); }
  void value() const {
    if (!ok()) error().Throw();
  }

 private:
  std::variant<std::monostate, Error> state_;
};

}  // namespace storpool::inline v1
