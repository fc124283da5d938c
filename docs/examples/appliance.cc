// A mirrored volume in one process. The first run creates the cluster; later runs restart it.
#include <storpool/appliance.h>

#include <iostream>

int main(int argc, char** argv) try {
  using namespace storpool::literals;
  const std::filesystem::path dir = argc > 1 ? argv[1] : "box";
  auto box = storpool::Appliance::Open(dir, {{dir / "a", 256_MiB}, {dir / "b", 256_MiB}}).value();
  box.cluster().PutTemplate({.name = "mirror", .replication = 2}).value();
  auto volume = box.cluster().EnsureVolume("db", 1_GiB, "mirror").value();
  auto device = volume.Open({.exclusive = true}).value();

  std::vector<uint8_t> block(4_KiB), copy(4_KiB);
  device.Read(0, block).value();
  const std::string name = "run-" + std::to_string(++block[0]);
  device.Write(0, block).value();  // durable on both disks when it returns
  auto snapshot = volume.CreateSnapshot(name).value();
  snapshot.Open().value().Read(0, copy).value();
  std::cout << name << " is on disks " << snapshot.Chains().value().front() << '\n';
  return copy == block ? 0 : 1;
} catch (const storpool::Error& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
