// AES-256-XTS (IEEE 1619) from OpenSSL. A unit's number is its tweak, little-endian.
#pragma once

#include <array>
#include <cstdint>
#include <memory>

#include "lib/env/sector_cipher.h"

namespace storpool::env {

using XtsKey = std::array<uint8_t, 64>;  // its two halves differ

std::unique_ptr<SectorCipher> MakeXtsCipher(const XtsKey& key);

}  // namespace storpool::env
