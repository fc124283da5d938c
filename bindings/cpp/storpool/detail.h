// Adapters between the C API and C++. Not part of the API.
#pragma once

#include <storpool.h>
#include <storpool/result.h>

#include <chrono>
#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

namespace storpool::inline v1::detail {

using Connection = std::shared_ptr<sp_cluster>;

inline Error LastError(int code) {
  ErrorDetails details;
  const auto visit = [](void* context, const sp_error_details* from) {
    ErrorDetails& to = *static_cast<ErrorDetails*>(context);
    to.reason = from->reason;
    to.json = from->json;
    for (size_t i = 0; i < from->object_count; ++i)
      to.objects.push_back({from->objects[i].kind, from->objects[i].name});
    for (size_t i = 0; i < from->remedy_count; ++i) {
      const sp_remedy& remedy = from->remedies[i];
      to.remedies.push_back({remedy.text, remedy.commands, remedy.machine});
    }
  };
  sp_last_error(visit, &details);
  return {static_cast<ErrorCode>(code), sp_last_message(), std::move(details)};
}

inline Result<> Check(int code) { return code == SP_OK ? Result<>() : LastError(code); }

// Calls list(arguments..., visitor, context), and converts each item that it visits to a T.
template <class T, class Convert, class List, class... Arguments>
Result<std::vector<T>> Collect(Convert convert, List list, Arguments... arguments) {
  std::vector<T> items;
  auto add = [&](auto... item) { items.push_back(convert(item...)); };
  using Add = decltype(add);
  const auto visit = [](void* context, auto... item) -> int {
    (*static_cast<Add*>(context))(item...);
    return 0;
  };
  if (const int code = list(arguments..., visit, &add)) return LastError(code);
  return items;
}

template <class T>
Result<T> Single(Result<std::vector<T>> items) {
  if (!items) return items.error();
  return std::move(items->front());
}

// Calls get(arguments..., &value).
template <class T>
Result<T> Fetch(auto get, auto... arguments) {
  T value = {};
  if (const int code = get(arguments..., &value)) return LastError(code);
  return value;
}

template <class T, class Convert>
auto ToVector(const T* items, size_t count, Convert convert) {
  std::vector<decltype(convert(items))> all;
  all.reserve(count);
  for (size_t i = 0; i < count; ++i) all.push_back(convert(items + i));
  return all;
}

inline std::chrono::sys_seconds ToTime(int64_t seconds) {
  return std::chrono::sys_seconds(std::chrono::seconds(seconds));
}

template <class Done, bool kOwned>
void Complete(void* context, int code, const char* message) noexcept {
  Done* const done = static_cast<Done*>(context);
  const std::unique_ptr<Done> owner(kOwned ? done : nullptr);
  (*done)(code == SP_OK ? Result<>() : Error(static_cast<ErrorCode>(code), message));
}

// Calls submit(arguments..., callback, context) for a callable or a pointer to one.
template <class Done, class Function, class... Arguments>
Result<> Submit(Done done, Function submit, Arguments... arguments) {
  using Pointee = std::remove_pointer_t<Done>;
  if constexpr (std::is_pointer_v<Done> && std::is_object_v<Pointee>) {
    return Check(submit(arguments..., Complete<Pointee, false>,
                        const_cast<std::remove_cv_t<Pointee>*>(done)));
  } else {
    auto* const owned = new Done(std::move(done));
    Result<> result = Check(submit(arguments..., Complete<Done, true>, owned));
    if (!result) delete owned;
    return result;
  }
}

}  // namespace storpool::inline v1::detail
