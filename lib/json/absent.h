// Why features that StorPool has are not here, and the way out: what the JSON API and storpoolctl
// answer with `notSupported`. Where the way out is a command, both its forms are named.
#pragma once

#include <string_view>

namespace storpool::json {

inline constexpr std::string_view kNoBalancer =
    "there is no separate balancer: chains are spread over the disks of their groups by capacity, "
    "and the relocator rebalances them (relocator status, VolumeRelocatorStatus)";
inline constexpr std::string_view kNoSettings =
    "there is no such cluster setting; mgmtConfig list shows the settings";
inline constexpr std::string_view kNoRemote =
    "clusters are not connected to each other; they exchange backups through a directory or bucket "
    "(location list, LocationsList)";
inline constexpr std::string_view kNoDiskTest =
    "ejected disks are not tested on request; disk ID return puts a disk back into service";
inline constexpr std::string_view kNoRecoverySetting =
    "the recovery rate adapts to client latency; mgmtConfig backgroundLimit caps it";
inline constexpr std::string_view kNoIgnore =
    "each chain waits for its own mirrors only; disk ID forget (DiskForget) names a disk that is "
    "gone";
inline constexpr std::string_view kNoAbandon =
    "a lost copy needs no order here: disk ID forget (DiskForget) names a disk that is gone";
inline constexpr std::string_view kNoRetrim = "disks are not retrimmed on request";
inline constexpr std::string_view kNoActiveRequests = "requests in flight are not listed";
inline constexpr std::string_view kNoVag =
    "there are no volume allocation groups; volume NAME describe (VolumeDescribe) shows a volume's "
    "placement";
inline constexpr std::string_view kNoObjects =
    "disks do not list their objects; disk list (DisksList) shows their space usage";

}  // namespace storpool::json
