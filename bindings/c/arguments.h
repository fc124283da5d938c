// What the functions of storpool_admin.h share: null arguments, and a command on a C handle.
#pragma once

#include <string>

#include "bindings/c/cluster.h"
#include "bindings/c/errors.h"
#include "lib/api/admin_methods.h"

namespace storpool::capi {

inline std::string Text(const char* text, const std::string& otherwise = "") {
  return text == nullptr || *text == '\0' ? otherwise : text;
}

inline int Command(sp_cluster* cluster, AdminClient::Message& request,
                   AdminClient::Message& answer) {
  return cluster == nullptr ? Missing("cluster") : cluster->Call(request, answer);
}

template <class Request>
int Command(sp_cluster* cluster, Request& request) {
  api::AnswerOf<Request> unused;
  return Command(cluster, request, unused);
}

}  // namespace storpool::capi
