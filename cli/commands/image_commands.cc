// volume NAME import FILE, volume NAME export FILE, snapshot NAME export FILE.
#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/leased_client.h"
#include "cli/commands/policy.h"
#include "cli/image/image_file.h"
#include "cli/image/interrupt_guard.h"
#include "cli/image/qemu_img.h"
#include "cli/image/volume_image.h"
#include "cli/output/text.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/model/names.h"

namespace storpool::cli {
namespace {

// A new volume has this suffix and tag until it is complete.
constexpr char kImportSuffix[] = ".importing";
constexpr char kImportTag[] = "unfinished-import";
// An attached snapshot does not expire, so this removes only that of a killed export.
constexpr uint64_t kExportSnapshotSeconds = 600;

// One line on a terminal, and the place where a copy notices an interrupt.
class CopyMeter {
 public:
  CopyMeter(World& world, const char* verb) : world_(world), verb_(verb) {}
  ~CopyMeter() {
    if (shown_at_ != 0) world_.err << "\r\x1b[K" << std::flush;
  }

  absl::Status operator()(double done) {
    if (InterruptGuard::interrupted()) return absl::CancelledError("interrupted");
    const int64_t now = world_.now_seconds();
    if (!world_.err_is_terminal || std::exchange(shown_at_, now) == now) return absl::OkStatus();
    world_.err << "\r" << verb_ << ": " << static_cast<int>(done * 100) << " %";
    if (done >= 0.01 && done < 1 && now > began_at_) {
      const double left = static_cast<double>(now - began_at_) * (1 - done) / done;
      world_.err << ", about " << FormatSeconds(static_cast<uint64_t>(left)) << " left";
    }
    world_.err << "\x1b[K" << std::flush;
    return absl::OkStatus();
  }

 private:
  World& world_;
  const char* const verb_;
  const int64_t began_at_ = world_.now_seconds();
  int64_t shown_at_ = 0;
};

struct LocalImage {
  std::unique_ptr<ImageFile> file;
  std::string format;
  uint64_t size_bytes = 0;

  bool is_raw() const { return format == "raw"; }
  QemuImage ForQemu() const { return {file->location(), format}; }
};

std::string ByGlobalId(const Volume& volume) { return "~" + volume.global_id(); }

QemuImage NbdExportOf(LeasedClient& client, const Volume& volume) {
  return {absl::StrCat("nbd:", client.server().nbd_address(), ":exportname=", volume.name()),
          "raw"};
}

absl::StatusOr<Volume> FetchVolume(Session& session, const std::string& name, bool snapshot) {
  VolumeInfoRequest request;
  request.set_name(name);
  request.set_snapshot(snapshot);
  const absl::StatusOr<VolumeInfoAnswer> info = session.admin.Call(request);
  if (!info.ok()) return info.status();
  return info->volume();
}

absl::Status DeleteTemporary(Session& session, const Volume& volume) {
  VolumeDeleteRequest request;
  request.set_name(ByGlobalId(volume));
  request.set_snapshot(volume.snapshot());
  request.set_skip_trash(true);
  return session.admin.Call(request).status();
}

std::string NamedFormat(const Arguments& arguments) {
  return arguments.Has("format") ? arguments.Text("format")
                                 : FormatByExtension(arguments.Text("FILE"));
}

Output CopyOutput(const char* verb, const Arguments& arguments, const Volume& volume,
                  const LocalImage& image) {
  return LocalOutput({{"ok", true},
                      {"name", arguments.Text("NAME")},
                      {"globalId", volume.global_id()},
                      {"file", arguments.Text("FILE")},
                      {"format", image.format},
                      {"size", image.size_bytes}},
                     absl::StrCat("OK\n", verb, " a ", image.format, " image of ",
                                  FormatSize(image.size_bytes), "\n"));
}

absl::StatusOr<LocalImage> OpenImportSource(const Arguments& arguments) {
  auto file = ImageFile::Open(arguments.Text("FILE"));
  if (!file.ok()) return file.status();
  // A guest can write any signature into a raw image, so ".raw" is believed.
  absl::StatusOr<std::string> format = NamedFormat(arguments);
  if (format->empty()) format = (*file)->DetectFormat();
  if (!format.ok()) return format.status();
  LocalImage image = {*std::move(file), *format};
  image.size_bytes = image.file->size_bytes();
  if (image.is_raw()) return image;
  const absl::StatusOr<ImageFacts> facts = InspectImage(image.ForQemu());
  if (!facts.ok()) return facts.status();
  if (!facts->external_file.empty() && !arguments.Has("externalFiles")) {
    return absl::InvalidArgumentError(absl::StrCat(arguments.Text("FILE"), " refers to ",
                                                   QuotedIfNeeded(facts->external_file),
                                                   ", which would be copied into the volume too; "
                                                   "if you trust the image, add 'externalFiles'"));
  }
  SP_RETURN_IF_ERROR(CheckImage(image.ForQemu()));
  image.size_bytes = facts->size_bytes;
  return image;
}

// What an import does about data that the volume already has, its parents' included.
enum class OldData { kRefuse, kDiscard };

// Ends the client, so that the volume is detached afterwards.
absl::Status CopyIn(World& world, std::unique_ptr<LeasedClient> client, const LocalImage& image,
                    const Volume& volume, OldData old_data) {
  auto opened = client->Open(ByGlobalId(volume), READ_WRITE);
  if (!opened.ok()) return opened.status();
  VolumeImage target(client->server(), ByGlobalId(volume), *opened);
  CopyMeter preparing(world, "preparing");
  SP_RETURN_IF_ERROR(
      ForEachDataPiece(target, std::ref(preparing), [&](uint64_t offset, uint64_t size) {
        if (old_data == OldData::kDiscard) return opened->Trim(offset, size);
        return absl::AlreadyExistsError(absl::StrCat(
            "volume ", volume.name(), " holds data: name a new volume, or add 'overwrite'"));
      }));
  CopyMeter meter(world, "importing");
  const absl::Status copied =
      image.is_raw() ? CopySparse(*image.file, target, std::ref(meter))
                     : ConvertImage(image.ForQemu(), NbdExportOf(*client, volume), std::ref(meter));
  return copied.ok() ? copied : WithNote(copied, "the import is incomplete");
}

absl::StatusOr<Volume> CreateImportVolume(Session& session, const Arguments& arguments,
                                          uint64_t size_bytes) {
  const std::string name = arguments.Text("NAME");
  SP_RETURN_IF_ERROR(model::ValidateVolumeName(name));
  if (FetchVolume(session, name, /*snapshot=*/true).ok()) {
    return About({kinds::kSnapshot, name}, absl::AlreadyExistsError(absl::StrCat(
                                               "snapshot ", name, " exists: choose another name")));
  }
  VolumeCreateRequest request;
  request.set_name(name.substr(0, kNameBytesMax - sizeof kImportSuffix) + kImportSuffix);
  const absl::StatusOr<Volume> leftover = FetchVolume(session, request.name(), /*snapshot=*/false);
  if (leftover.ok() && std::ranges::count(leftover->tags(), kImportTag, &Tag::name) > 0) {
    if (const absl::Status deleted = DeleteTemporary(session, *leftover); !deleted.ok()) {
      return WithNote(deleted, "another import is running, or was killed in the last 30 s");
    }
  }
  request.set_size_bytes(size_bytes);
  request.set_template_name(arguments.Text("template"));
  request.set_replication(arguments.Id("replication"));
  request.set_place_all(arguments.Text("placeAll"));
  request.set_place_head(arguments.Text("placeHead"));
  request.set_place_tail(arguments.Text("placeTail"));
  Tag& tag = *request.add_tags();
  tag.set_name(kImportTag);
  tag.set_value("yes");
  const absl::StatusOr<VolumeCreateAnswer> created = session.admin.Call(request);
  if (!created.ok()) return created.status();
  return FetchVolume(session, "~" + created->global_id(), /*snapshot=*/false);
}

absl::Status NameImportedVolume(Session& session, const Volume& volume, const std::string& name) {
  VolumeUpdateRequest request;
  request.set_name(ByGlobalId(volume));
  request.set_rename(name);
  request.add_tags()->set_name(kImportTag);
  const absl::Status status = session.admin.Call(request).status();
  return status.ok() ? status : WithNote(status, "the image is in volume " + volume.name());
}

std::vector<Parameter> NewVolumeParameters() {
  return Joined({{{.word = "template", .value = "NAME", .help = "The template of a new volume."}},
                 PlacementParameters(kOfNewVolume)});
}

absl::Status CheckImportTarget(const Volume& volume, const Arguments& arguments,
                               uint64_t size_bytes) {
  for (const Parameter& parameter : NewVolumeParameters()) {
    if (!arguments.Has(parameter.word)) continue;
    return absl::AlreadyExistsError(absl::StrCat("volume ", volume.name(),
                                                 " exists: name a new volume, or leave out '",
                                                 std::string(parameter.word), "'"));
  }
  if (volume.size_bytes() >= size_bytes) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the image is larger than the volume; run 'volume ", volume.name(),
                   " update size ", size_bytes, "'"));
}

absl::StatusOr<Output> ImportVolume(Session& session, const Arguments& arguments) {
  const absl::StatusOr<LocalImage> image = OpenImportSource(arguments);
  if (!image.ok()) return image.status();
  auto client = LeasedClient::Start(session, !image->is_raw());
  if (!client.ok()) return client.status();
  const InterruptGuard guard;
  absl::StatusOr<Volume> volume = FetchVolume(session, arguments.Text("NAME"), /*snapshot=*/false);
  const bool is_new = absl::IsNotFound(volume.status());
  if (is_new) volume = CreateImportVolume(session, arguments, image->size_bytes);
  if (!volume.ok()) return volume.status();
  if (!is_new) SP_RETURN_IF_ERROR(CheckImportTarget(*volume, arguments, image->size_bytes));
  const OldData old_data =
      is_new || arguments.Has("overwrite") ? OldData::kDiscard : OldData::kRefuse;
  const absl::Status copied = CopyIn(session.world, *std::move(client), *image, *volume, old_data);
  if (!copied.ok() && is_new) {
    return WithNote(copied, DeleteTemporary(session, *volume).ok()
                                ? "no volume was created"
                                : "repeat it, or delete volume " + volume->name());
  }
  SP_RETURN_IF_ERROR(copied);
  if (is_new) SP_RETURN_IF_ERROR(NameImportedVolume(session, *volume, arguments.Text("NAME")));
  return CopyOutput("imported", arguments, *volume, *image);
}

absl::StatusOr<Volume> TakeExportSnapshot(Session& session, const Volume& volume) {
  SnapshotCreateRequest request;
  request.add_volumes()->set_volume(ByGlobalId(volume));
  request.set_delete_after_seconds(kExportSnapshotSeconds);
  const absl::StatusOr<SnapshotCreateAnswer> taken = session.admin.Call(request);
  if (!taken.ok()) return taken.status();
  return FetchVolume(session, "~" + taken->snapshots(0).snapshot_global_id(), /*snapshot=*/true);
}

// Ends the client, like CopyIn.
absl::Status CopyOut(World& world, std::unique_ptr<LeasedClient> client, const Volume& snapshot,
                     const LocalImage& image) {
  const auto opened = client->Open(ByGlobalId(snapshot), READ_ONLY);
  if (!opened.ok()) return opened.status();
  CopyMeter meter(world, "exporting");
  if (!image.is_raw())
    return ConvertImage(NbdExportOf(*client, snapshot), image.ForQemu(), std::ref(meter));
  VolumeImage source(client->server(), ByGlobalId(snapshot), *opened);
  SP_RETURN_IF_ERROR(image.file->Resize(source.size_bytes()));
  return CopySparse(source, *image.file, std::ref(meter));
}

template <bool kIsSnapshot>
absl::StatusOr<Output> ExportImage(Session& session, const Arguments& arguments) {
  const absl::StatusOr<Volume> source = FetchVolume(session, arguments.Text("NAME"), kIsSnapshot);
  if (!source.ok()) return source.status();
  const std::string format = NamedFormat(arguments).empty() ? "raw" : NamedFormat(arguments);
  auto client = LeasedClient::Start(session, format != "raw");
  if (!client.ok()) return client.status();
  const InterruptGuard guard;
  auto file = ImageFile::Create(arguments.Text("FILE"));
  if (!file.ok()) return file.status();
  const absl::StatusOr<Volume> snapshot =
      kIsSnapshot ? source : TakeExportSnapshot(session, *source);
  if (!snapshot.ok()) return snapshot.status();
  const LocalImage image = {*std::move(file), format, snapshot->size_bytes()};
  const absl::Status copied = CopyOut(session.world, *std::move(client), *snapshot, image);
  if (!kIsSnapshot) DeleteTemporary(session, *snapshot).IgnoreError();  // Otherwise it expires.
  if (!copied.ok()) return WithNote(copied, "no file was created");
  SP_RETURN_IF_ERROR(image.file->Publish());
  return CopyOutput("exported", arguments, *source, image);
}

Parameter ImageFormatParameter(std::string_view help) {
  return {.word = "format",
          .value = "raw|qcow2|vmdk|vhdx",
          .kind = Kind::kChoice,
          .help = help,
          .choices = {"raw", "qcow2", "vmdk", "vhdx"}};
}

}  // namespace

std::vector<Command> ImageCommands() {
  const auto file = [](std::string_view help) {
    return Parameter{.word = "FILE", .value = "FILE", .kind = Kind::kPath, .help = help};
  };
  const Parameter new_file = file("The image file, which must not exist yet.");
  const Parameter export_format =
      ImageFormatParameter("Default: by the file's extension, else raw.");
  return {
      {.pattern = "volume NAME import FILE",
       .summary = "Copy a disk image into a new or empty volume",
       .values = {file("An image file or a block device.")},
       .parameters =
           Joined({{ImageFormatParameter("Default: by the file's extension, else by its content."),
                    {.word = "overwrite",
                     .kind = Kind::kFlag,
                     .help = "Discard all data of an existing volume first."},
                    {.word = "externalFiles",
                     .kind = Kind::kFlag,
                     .help = "Also read the backing, data and extent files that the image names."}},
                   NewVolumeParameters()}),
       .details =
           "Holes and zeros take no space. A new volume has the image's size, and is named "
           "NAME.importing until it is complete. Needs the cluster file, feature level 4, and "
           "qemu-img for formats other than raw.",
       .example = "volume debian import debian.qcow2 template three",
       .run = ImportVolume},
      {.pattern = "volume NAME export FILE",
       .summary = "Copy a volume into a sparse disk image",
       .values = {new_file},
       .parameters = {export_format},
       .details = "The volume can stay in use: a temporary snapshot is copied. The requirements "
                  "are those of import.",
       .example = "volume db1 export db1.qcow2",
       .run = ExportImage<false>},
      {.pattern = "snapshot NAME export FILE",
       .summary = "Copy a snapshot into a sparse disk image",
       .values = {new_file},
       .parameters = {export_format},
       .example = "snapshot db1-monday export monday.raw",
       .run = ExportImage<true>},
  };
}

}  // namespace storpool::cli
