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

inline int Command(sp_cluster* cluster, const AdminClient::Message& request,
                   AdminClient::Message& answer) {
  return cluster == nullptr ? Missing("cluster") : cluster->Call(request, answer);
}

template <class Request>
int Command(sp_cluster* cluster, const Request& request) {
  api::AnswerOf<Request> unused;
  return Command(cluster, request, unused);
}

// Visits convert(item) for each item of a list in the answer.
template <class Request, class Answer, class List>
int VisitEach(sp_cluster* cluster, const Request& request, List* (Answer::*list)(), auto convert,
              auto visit, void* context) {
  if (visit == nullptr) return Missing("visit");
  Answer answer;
  if (const int error = Command(cluster, request, answer)) return error;
  for (const auto& item : *(answer.*list)()) {
    const auto converted = convert(item);
    if (const int stop = visit(context, &converted)) return stop;
  }
  return SP_OK;
}

inline int Stat(sp_cluster* cluster, const char* name, VolumeInfoAnswer& info) {
  VolumeInfoRequest request;
  request.set_name(Text(name));
  return Command(cluster, request, info);
}

int FindDisk(sp_cluster* cluster, uint32_t id, DiskInfo& found);

}  // namespace storpool::capi
