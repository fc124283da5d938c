#include "lib/placement/row_order.h"

#include <array>
#include <deque>
#include <map>
#include <utility>

#include "lib/base/limits.h"

namespace storpool::placement {
namespace {

class Orderer {
 public:
  Orderer(const Spread& spread, std::vector<Row>& rows) : spread_(spread), rows_(rows) {
    for (size_t i = 0; i < rows.size(); ++i) {
      for (size_t position = 0; position < rows[i].size(); ++position) {
        Member& member = members_[rows[i][position]];
        member.rows.push_back(i);
        ++member.times[position];
      }
    }
  }

  // Each shift lowers the sum of the squares of all `times`, so it ends.
  void Run() {
    const size_t length = rows_.front().size();
    for (bool shifted = true; shifted;) {
      shifted = false;
      for (const auto& [id, member] : members_) {
        for (size_t from = 0; from < length; ++from) {
          for (size_t to = 0; to < length; ++to) {
            while (member.times[from] > member.times[to] + 1 && Shift(id, from, to)) shifted = true;
          }
        }
      }
    }
  }

 private:
  struct Member {
    std::vector<size_t> rows;
    std::array<uint32_t, kReplicationMax> times = {};  // that it stands at each position
  };

  // `first` stands at `from` once less and at `to` once more. It changes places with a disk that
  // needs the opposite, or with one that passes this on in another row, and so on.
  bool Shift(DiskId first, size_t from, size_t to) {
    std::map<DiskId, size_t> reached_by;  // a row
    for (std::deque<DiskId> next = {first}; !next.empty(); next.pop_front()) {
      const DiskId giver = next.front();
      for (size_t i : members_.at(giver).rows) {
        const DiskId taker = rows_[i][to];
        if (rows_[i][from] != giver || taker == first || !MaySwap(rows_[i], from, to)) continue;
        if (!reached_by.emplace(taker, i).second) continue;
        const Member& member = members_.at(taker);
        if (member.times[from] < member.times[to]) {
          for (DiskId at = taker; at != first;) at = Swap(rows_[reached_by.at(at)], from, to);
          return true;
        }
        next.push_back(taker);
      }
    }
    return false;
  }

  bool MaySwap(const Row& row, size_t a, size_t b) const {
    return spread_.InGroup(row[a], PartAt(b, row.size())) &&
           spread_.InGroup(row[b], PartAt(a, row.size())) && spread_.MayTrade(row, a, b);
  }

  // Returns who stood at `from`.
  DiskId Swap(Row& row, size_t from, size_t to) {
    for (size_t position : {from, to}) --members_.at(row[position]).times[position];
    std::swap(row[from], row[to]);
    for (size_t position : {from, to}) ++members_.at(row[position]).times[position];
    return row[to];
  }

  const Spread& spread_;
  std::vector<Row>& rows_;
  std::map<DiskId, Member> members_;
};

}  // namespace

void OrderRows(const Spread& spread, std::vector<Row>& rows) {
  if (!rows.empty()) Orderer(spread, rows).Run();
}

}  // namespace storpool::placement
