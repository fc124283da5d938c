#include "tests/repairs/repair_run.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/assign_or_return.h"
#include "lib/placement/locate.h"
#include "tests/repairs/guest.h"

namespace storpool::sim {
namespace {

constexpr uint32_t kGuestChunks = 8;
constexpr uint64_t kSmallDriveBytes = uint64_t{192} << 20;
constexpr Duration kServedWithin = Duration::Seconds(60);

struct Plan {
  int hosts = 0, sites = 0, bays = 0;
  bool has_witness = false, has_recovery_key = false;
  std::vector<Fault> faults;
  MachineOptions machines;
};

// A pair, three to five hosts, or two or three sites.
Plan DrawPlan(Random& random, const std::vector<Fault>& faults) {
  Plan plan;
  plan.faults = faults;
  const uint64_t shape = random.Below(8);
  plan.sites = shape < 5 ? 0 : shape < 7 ? 2 : 3;
  plan.hosts = shape < 2         ? 2
               : plan.sites == 0 ? static_cast<int>(3 + random.Below(3))
                                 : static_cast<int>(3 + random.Below(2));
  plan.has_witness = plan.hosts == 2 || plan.sites == 2;
  plan.bays = static_cast<int>(1 + random.Below(2));
  plan.has_recovery_key = random.OneIn(1, 2);
  for (const size_t count = 2 + random.Below(2); faults.empty() && plan.faults.size() < count;) {
    const uint64_t dice = random.Below(std::size(kFaultNames) + 3);
    const Fault fault = dice < std::size(kFaultNames) ? static_cast<Fault>(dice)
                        : dice % 2 == 0               ? Fault::kDrive
                                                      : Fault::kHost;
    if ((fault == Fault::kWitness && !plan.has_witness) ||
        (fault == Fault::kSite && plan.sites == 0))
      continue;
    if (fault != Fault::kRemoval || plan.hosts > 2) plan.faults.push_back(fault);
  }
  for (const Fault fault : plan.faults) {
    if (fault == Fault::kRemoval) plan.hosts = std::max(plan.hosts, 4);
    if (fault == Fault::kKey) plan.machines.encrypts = true;
    if (fault == Fault::kFull) plan.machines.drive_bytes = kSmallDriveBytes;
  }
  return plan;
}

class RepairRun {
 public:
  RepairRun(uint64_t seed, const RepairOptions& options)
      : is_aged_(options.is_aged),
        random_(seed ^ 0x7e9a1e),
        plan_(DrawPlan(random_, options.faults)),
        machines_(
            seed, plan_.machines, {},
            [this](const std::string& name) -> ClientUser* { return &guests_.at(name); },
            options.verbose),
        terminal_(machines_),
        operator_(machines_, terminal_, seed, plan_.has_recovery_key, options.spoil) {}

  RepairResult Run() {
    result_.status = SetUp();
    if (result_.status.ok()) result_.status = BreakAndRepair();
    result_.steps = operator_.steps();
    result_.notes = absl::StrJoin(operator_.notes(), "\n");
    return result_;
  }

 private:
  absl::Status Type(const std::string& line, Machine* machine = nullptr) {
    const absl::Status status = terminal_.Run(absl::StrSplit(line, ' '), machine);
    if (!status.ok()) operator_.Note(absl::StrCat(line, ": ", status.message()));
    return status;
  }
  const metadata::State& state() { return machines_.cluster().metadata().leader().state(); }

  // One that runs; nullptr if there is none.
  Machine* DrawStorageHost() {
    std::vector<Machine*> running;
    for (Machine& one : machines_.all()) {
      if (one.is_on() && !one.is_witness && !machines_.IntactDrives(one).empty())
        running.push_back(&one);
    }
    return running.empty() ? nullptr : running[random_.Below(running.size())];
  }

  absl::Status SetUp() {
    operator_.Note(absl::StrCat(plan_.hosts, " hosts with ", plan_.bays, " drives in ", plan_.sites,
                                " sites", plan_.has_witness ? ", a witness" : "",
                                plan_.has_recovery_key ? ", a recovery key" : ""));
    for (int i = 0; i < plan_.hosts; ++i) {
      const std::string site = plan_.sites == 0 ? "" : absl::StrCat("s", i % plan_.sites + 1);
      Machine& machine = machines_.Supply(absl::StrCat("h", i + 1), site, plan_.bays);
      if (i == 0) SP_RETURN_IF_ERROR(machines_.CreateCluster(machine));
      SP_RETURN_IF_ERROR(terminal_.JoinAsNew(machine));
    }
    if (plan_.has_witness)
      SP_RETURN_IF_ERROR(terminal_.JoinAsNew(machines_.Supply(kWitnessHost, "", 0)));
    if (random_.OneIn(1, 3)) SP_RETURN_IF_ERROR(Type("mgmtConfig rebuildDelay 30s"));
    for (const char* name : {"a", "b", "moved"}) {
      guests_.try_emplace(name, kGuestChunks);
      SP_RETURN_IF_ERROR(
          Type(absl::StrCat("volume ", name, " create size ", uint64_t{kGuestChunks} * kChunkBytes,
                            " template default")));
      SP_RETURN_IF_ERROR(Attach(name));
      guests_.at(name).WriteEachChunk();
    }
    if (is_aged_) SP_RETURN_IF_ERROR(Age());
    SP_RETURN_IF_ERROR(operator_.Repair([](const Finding&) { return false; }));
    SP_ASSIGN_OR_RETURN(const StatusAnswer status, terminal_.admin().Ask(StatusRequest()));
    survival_ = status.survival();
    // Growth may be lopsided, which is warned of.
    if ((operator_.steps() == 0 || is_aged_) && survival_.any_host()) return absl::OkStatus();
    return absl::InternalError("the new cluster is not protected");
  }

  // The guests' writes then lie in several layers, and on disks to which they have moved.
  absl::Status Age() {
    for (int round = 1; round <= 3; ++round) {
      machines_.Pass(Duration::Seconds(3));
      const std::string volume = std::array{"a", "b", "moved"}[random_.Below(3)];
      const std::string snapshot = absl::StrCat(volume, round);
      std::vector<std::string> lines = {absl::StrCat("volume ", volume, " snapshot ", snapshot)};
      if (random_.OneIn(1, 2))
        lines.push_back(absl::StrCat("volume clone", round, " create parent ", snapshot));
      if (random_.OneIn(1, 3))
        lines.push_back(absl::StrCat("snapshot ", snapshot, " delete ", snapshot));
      if (random_.OneIn(1, 3))
        lines.push_back(absl::StrCat("volume ", volume, " update size ", round, "G"));
      operator_.Note(absl::StrJoin(lines, "; "));
      for (const std::string& line : lines) SP_RETURN_IF_ERROR(Type(line));
      guests_.at(volume).WriteEachChunk();
    }
    if (Machine* host = DrawStorageHost(); random_.OneIn(1, 2)) {
      operator_.Note(host->name + " gets another drive");
      SP_RETURN_IF_ERROR(Type(absl::StrCat("disk add ", Terminal::kBlankDrive), host));
    }
    if (random_.OneIn(1, 2)) return absl::OkStatus();
    operator_.Note("host late joins");
    return terminal_.JoinAsNew(machines_.Supply("late", machines_.all().front().site, plan_.bays));
  }

  absl::Status Attach(const std::string& name) {
    SP_RETURN_IF_ERROR(Type(absl::StrCat("attach volume ", name, " client ", DrawMember().id)));
    if (machines_.cluster().Await(kServedWithin, [&] { return guests_.at(name).attached(); }))
      return absl::OkStatus();
    return absl::DeadlineExceededError("volume " + name + " is not attached");
  }
  Machine& DrawMember() {
    for (;;) {
      Machine& one = machines_.all()[random_.Below(machines_.all().size())];
      if (one.is_on() && !one.is_witness && state().FindClient(one.id) != nullptr) return one;
    }
  }

  // Its data then lies in the former place.
  bool IsMoving(const std::string& name) {
    const metadata::FillRecord* fill =
        state().records().fills.Find(state().FindVolume(name)->lineage());
    return fill != nullptr && !fill->done();
  }

  // A disk of a running node counts while it has a copy of the chain, and is added when it serves.
  void TrackCopies() {
    std::map<uint32_t, Guest::Disks> serving, present;  // by chain
    Guest::Disks open;
    for (Machine& machine : machines_.all()) {
      if (machine.node == nullptr) continue;
      for (const node::ChainHere& here : machine.node->chains()) {
        open.insert(here.disk.value());
        present[here.chain.raw()].insert(here.disk.value());
        if (here.status.role == chain::ReplicaStatus::Role::kServing)
          serving[here.chain.raw()].insert(here.disk.value());
      }
    }
    for (auto& [name, guest] : guests_) {
      std::set<uint32_t> moved;
      if (machines_.cluster().metadata().ready() && !IsMoving(name)) {
        const uint64_t lineage = state().FindVolume(name)->lineage();
        const Table& table = *state().FindTable(state().FindLine(lineage)->table());
        for (uint32_t chunk = 0; chunk < kGuestChunks; ++chunk) {
          const uint32_t chain =
              table.id() << 16 |
              placement::Locate(LineageId(lineage), ChunkIndex(chunk), table.chains());
          // A finished move deletes the former copies, also those on disks that are down.
          if (std::exchange(chains_[{name, chunk}], chain) >> 16 != table.id()) moved.insert(chunk);
        }
      }
      guest.Track([&, &name = name](uint32_t chunk, Guest::Disks& holders) {
        const uint32_t chain = chains_.at({name, chunk});
        std::erase_if(holders, [&](uint32_t disk) {
          return moved.contains(chunk) || (open.contains(disk) && !present[chain].contains(disk));
        });
        holders.insert(serving[chain].begin(), serving[chain].end());
      });
    }
  }

  void LoseHost(Machine& machine, uint64_t how) {
    const char* const kHow[] = {" loses power", " breaks, but its drives are intact", " burns"};
    operator_.Note(machine.name + kHow[how]);
    machines_.SetPower(machine, how == 0 ? Machine::Power::kOff : Machine::Power::kBroken);
    for (const uint32_t disk : machines_.IntactDrives(machine)) {
      if (how == 2) machines_.KillDrive(disk);
    }
  }

  // A host with disks and a metadata daemon must stay.
  bool MayLose(const std::function<bool(const Machine&)>& is_lost) {
    return std::ranges::any_of(machines_.all(), [&](const Machine& one) {
      return one.is_on() && !is_lost(one) && !one.is_witness &&
             machines_.cluster().metadata().has_daemon(one.address);
    });
  }

  bool LoseHosts(const std::function<bool(const Machine&)>& is_lost) {
    const auto is_hit = [&](const Machine& one) { return one.is_on() && is_lost(one); };
    if (!MayLose(is_lost) || std::ranges::none_of(machines_.all(), is_hit)) return false;
    const uint64_t how = std::min<uint64_t>(random_.Below(4), 2);
    for (Machine& one : machines_.all()) {
      if (is_hit(one)) LoseHost(one, how);
    }
    return true;
  }

  bool FillDisks() {
    Guest& guest = guests_.at("a");
    int written = 0;
    while (guest.is_idle() && guest.Fill()) {
      machines_.cluster().Await(Duration::Seconds(5), [&guest] { return guest.is_idle(); });
      ++written;
    }
    operator_.Note(absl::StrCat("a guest writes ", written, " MiB"));
    return written > 1;
  }

  bool LoseKey(Machine& machine) {
    operator_.Note(machine.name + " loses its key, and restarts");
    machines_.SetKeyIsLost(machine, true);
    for (const uint32_t disk : machines_.IntactDrives(machine)) {
      if (!plan_.has_recovery_key) unreadable_.insert(disk);
    }
    machines_.Stop(machine, remedy::kNode);
    machines_.Start(machine, remedy::kNode);
    return true;
  }

  bool BeginRemoval(Machine& machine) {
    // Each of three sites needs a host.
    if (is_removing_ || (plan_.sites == 3 && machine.site != "s1")) return false;
    operator_.Note("the removal of " + machine.name + " begins");
    for (const auto& [name, guest] : guests_) {
      Type(absl::StrCat("detach volume ", name, " client ", machine.id, " force yes"))
          .IgnoreError();
    }
    machines_.Pass(Duration::Seconds(2));
    return is_removing_ = Type("host " + machine.name + " remove noWait").ok();
  }

  bool BeginMove() {
    if (is_moved_) return false;
    operator_.Note("a move begins");
    return is_moved_ = Type(absl::StrCat("template other replication 2 placeAll default")).ok() &&
                       Type("volume moved update template other").ok();
  }

  bool BeginRotation() {
    if (result_.faults.contains("rotation") || !Type("secret rotate start FILE").ok()) return false;
    const bool is_applied = random_.OneIn(1, 2);
    operator_.Note(is_applied ? "a rotation begins, and all that run get the file"
                              : "a rotation begins");
    for (Machine& one : machines_.all()) {
      if (one.is_on() && (is_applied || random_.OneIn(1, 2))) machines_.ApplySecrets(one);
    }
    if (!is_applied || random_.OneIn(1, 2)) return true;
    machines_.Pass(Duration::Seconds(8));
    Type("secret rotate switch").IgnoreError();
    return true;
  }

  // False if it is not possible any more.
  bool Inflict(Fault fault) {
    Machine* host = DrawStorageHost();
    if (host == nullptr) return false;
    switch (fault) {
      case Fault::kDrive: {
        const std::vector<uint32_t> drives = machines_.IntactDrives(*host);
        const uint32_t disk = drives[random_.Below(drives.size())];
        operator_.Note(absl::StrCat("disk ", disk, " dies"));
        return machines_.KillDrive(disk), true;
      }
      case Fault::kHost:
        return LoseHosts([host](const Machine& one) { return &one == host; });
      case Fault::kWitness:
        return LoseHosts(&Machine::is_witness);
      case Fault::kSite:
        return LoseHosts([host](const Machine& one) { return one.site == host->site; });
      case Fault::kFull:
        return FillDisks();
      case Fault::kKey:
        return LoseKey(*host);
      case Fault::kRemoval:
        return BeginRemoval(*host);
      case Fault::kMove:
        return BeginMove();
      case Fault::kRotation:
        return BeginRotation();
    }
    return false;
  }

  void Break() {
    for (const Fault fault : plan_.faults) {
      TrackCopies();
      if (Inflict(fault)) result_.faults.insert(kFaultNames[static_cast<size_t>(fault)]);
      if (random_.OneIn(1, 3)) continue;
      for (const char* name : {"a", "b"}) guests_.at(name).WriteEachChunk();
      machines_.Pass(Duration::Millis(static_cast<int64_t>(random_.Below(45'000))));
    }
    // A drive's death shows when it is used.
    for (const char* name : {"a", "b"}) guests_.at(name).WriteEachChunk();
    machines_.Pass(Duration::Seconds(10));
    TrackCopies();
    Guest::Disks readable;
    for (Machine& machine : machines_.all()) {
      for (const uint32_t disk : machines_.IntactDrives(machine)) {
        if (!unreadable_.contains(disk)) readable.insert(disk);
      }
    }
    for (auto& [name, guest] : guests_) guest.RequireThoseOn(readable);
    has_lost_drives_ = !unreadable_.empty() || result_.faults.contains("drive") ||
                       result_.faults.contains("host") || result_.faults.contains("site");
  }

  absl::Status BreakAndRepair() {
    Break();
    // Whether that was needless shows in the reads.
    SP_RETURN_IF_ERROR(operator_.Repair([this](const Finding& finding) {
      return has_lost_drives_ &&
             (finding.kind() == "ranges-lost" || finding.cause().starts_with("lost ranges"));
    }));
    SP_ASSIGN_OR_RETURN(const StatusAnswer status, terminal_.admin().Ask(StatusRequest()));
    const Survival& now = status.survival();
    std::set<std::string> sites;  // The operator may have removed one.
    SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, terminal_.admin().Ask(HostListRequest()));
    for (const HostInfo& info : hosts.hosts()) {
      if (info.disks_up() > 0) sites.insert(info.host().site());
    }
    if (!status.healthy() || !now.any_host() || (sites.size() > 1 && !now.any_site())) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the protection is lower: it survived ", survival_.text(), ", and now ", now.text()));
    }
    for (auto& [name, guest] : guests_) {
      if (!guest.attached()) SP_RETURN_IF_ERROR(Attach(name));
      guest.ReadAll();
      if (!machines_.cluster().Await(kServedWithin, [&guest = guest] { return guest.is_idle(); }))
        return absl::DeadlineExceededError("requests wait: volume " + name);
      SP_RETURN_IF_ERROR(guest.CheckRead());
    }
    return absl::OkStatus();
  }

  const bool is_aged_;
  Random random_;
  const Plan plan_;
  std::map<std::string, Guest> guests_;  // Their requests outlive the clients.
  Machines machines_;
  Terminal terminal_;
  Operator operator_;
  RepairResult result_;
  Survival survival_;                                            // before the faults
  std::map<std::pair<std::string, uint32_t>, uint32_t> chains_;  // by volume and chunk
  Guest::Disks unreadable_;                                      // for good, for lack of a key
  bool is_moved_ = false, is_removing_ = false, has_lost_drives_ = false;
};

}  // namespace

RepairResult RunRepairs(uint64_t seed, const RepairOptions& options) {
  return RepairRun(seed, options).Run();
}

}  // namespace storpool::sim
