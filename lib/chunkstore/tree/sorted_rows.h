// Rows in the order of their keys, in leaves of some dozens, with snapshots that cost a pointer for
// each leaf: a checkpoint takes one in no time and writes it at leisure.
//
// Always holds: keys rise strictly; no leaf is empty; a leaf that a snapshot has is copied before
// it is changed; leaves are used again, so in steady state nothing is allocated. Each change makes
// positions and references that were taken before it invalid.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace storpool::chunkstore {

// `Row` is trivially copyable and has key().
template <class Row>
class SortedRows {
  static constexpr uint32_t kLeafRows = 48;
  struct Leaf {
    uint32_t size = 0;
    uint32_t owners = 0;
    Row rows[kLeafRows];
  };

 public:
  using Key = decltype(std::declval<Row>().key());
  struct Position {
    size_t leaf = 0;
    uint32_t row = 0;
  };

  // The rows as they were when it was made. It must go before they do.
  class Snapshot {
   public:
    explicit Snapshot(SortedRows& of) : of_(of) {
      leaves_.reserve(of.slots_.size());
      for (const Slot& slot : of.slots_) {
        ++slot.leaf->owners;
        leaves_.push_back(slot.leaf);
      }
    }
    Snapshot(const Snapshot&) = delete;
    Snapshot& operator=(const Snapshot&) = delete;
    ~Snapshot() {
      while (!empty()) Pop();
    }
    bool empty() const { return next_ == leaves_.size(); }
    // The next some rows.
    std::span<const Row> front() const { return {leaves_[next_]->rows, leaves_[next_]->size}; }
    void Pop() { of_.Release(leaves_[next_++]); }

   private:
    SortedRows& of_;
    std::vector<Leaf*> leaves_;
    size_t next_ = 0;
  };

  SortedRows() = default;
  SortedRows(const SortedRows&) = delete;
  SortedRows& operator=(const SortedRows&) = delete;

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  size_t bytes_in_use() const { return slots_.size() * kBytesPerLeaf; }
  size_t memory_bytes() const { return leaves_.size() * kBytesPerLeaf; }

  // Memory for so many rows, in leaves that are a quarter full.
  void Reserve(size_t rows) {
    const size_t leaves = rows / (kLeafRows / 4) + 1;
    slots_.reserve(leaves);
    while (leaves_.size() < leaves) AddSpare();
  }

  // Of the first row whose key is not lower.
  Position LowerBound(const Key& key) const {
    if (found_.leaf >= slots_.size() || found_.row >= slots_[found_.leaf].leaf->size ||
        At(found_)->key() != key) {
      found_ = Search(key);
    }
    return found_;
  }
  // nullptr at the end.
  const Row* At(Position at) const {
    return at.leaf < slots_.size() ? &slots_[at.leaf].leaf->rows[at.row] : nullptr;
  }
  Position Next(Position at) const {
    if (at.row + 1 < slots_[at.leaf].leaf->size) return {at.leaf, at.row + 1};
    return {at.leaf + 1, 0};
  }
  const Row* Find(const Key& key) const {
    const Row* row = At(LowerBound(key));
    return row != nullptr && row->key() == key ? row : nullptr;
  }
  size_t Distance(Position from, Position to) const {
    size_t rows = to.row;
    for (size_t leaf = from.leaf; leaf < to.leaf; ++leaf) rows += slots_[leaf].leaf->size;
    return rows - from.row;
  }

  // Its key must stay.
  Row& Change(Position at) { return Own(at.leaf).rows[at.row]; }
  // `at` is the lower bound of its key, which no row has.
  Row& Insert(Position at, const Row& row) {
    if (at.row == 0 && at.leaf > 0) at = {at.leaf - 1, slots_[at.leaf - 1].leaf->size};
    if (slots_.empty()) slots_.push_back({row.key(), NewLeaf()});
    if (slots_[at.leaf].leaf->size == kLeafRows) at = Split(at);
    Leaf& leaf = Own(at.leaf);
    std::copy_backward(leaf.rows + at.row, leaf.rows + leaf.size, leaf.rows + leaf.size + 1);
    ++leaf.size;
    ++size_;
    if (at.row == 0) slots_[at.leaf].first = row.key();
    return leaf.rows[at.row] = row;
  }
  Row& Append(const Row& row) { return Insert({slots_.size(), 0}, row); }
  const Row* last() const {
    return empty() ? nullptr : &slots_.back().leaf->rows[slots_.back().leaf->size - 1];
  }
  void Erase(Position at) {
    Leaf& leaf = Own(at.leaf);
    std::copy(leaf.rows + at.row + 1, leaf.rows + leaf.size, leaf.rows + at.row);
    --size_;
    if (--leaf.size == 0) return RemoveLeaf(at.leaf);
    slots_[at.leaf].first = leaf.rows[0].key();
    if (at.leaf == 0 || slots_[at.leaf - 1].leaf->size + leaf.size > kLeafRows / 2) return;
    Leaf& before = Own(at.leaf - 1);
    std::copy(leaf.rows, leaf.rows + leaf.size, before.rows + before.size);
    before.size += leaf.size;
    RemoveLeaf(at.leaf);
  }
  void Clear() {
    for (const Slot& slot : slots_) Release(slot.leaf);
    slots_.clear();
    size_ = 0;
  }

 private:
  struct Slot {
    Key first;
    Leaf* leaf = nullptr;
  };
  static constexpr size_t kBytesPerLeaf = sizeof(Leaf) + 2 * sizeof(Slot) + 4 * sizeof(Leaf*);

  Position Search(const Key& key) const {
    const auto behind = std::partition_point(slots_.begin(), slots_.end(),
                                             [&](const Slot& s) { return !(key < s.first); });
    if (behind == slots_.begin()) return {};
    const Leaf& leaf = *(behind - 1)->leaf;
    const Row* row = std::partition_point(leaf.rows, leaf.rows + leaf.size,
                                          [&](const Row& r) { return r.key() < key; });
    const auto next = static_cast<size_t>(behind - slots_.begin());
    if (row == leaf.rows + leaf.size) return {next, 0};
    return {next - 1, static_cast<uint32_t>(row - leaf.rows)};
  }
  void AddSpare() {
    leaves_.push_back(std::make_unique<Leaf>());
    spare_.reserve(leaves_.capacity());
    spare_.push_back(leaves_.back().get());
  }
  Leaf* NewLeaf() {
    if (spare_.empty()) AddSpare();
    Leaf* leaf = spare_.back();
    spare_.pop_back();
    leaf->size = 0;
    leaf->owners = 1;
    return leaf;
  }
  void Release(Leaf* leaf) {
    if (--leaf->owners == 0) spare_.push_back(leaf);
  }
  void RemoveLeaf(size_t index) {
    Release(slots_[index].leaf);
    slots_.erase(slots_.begin() + static_cast<ptrdiff_t>(index));
  }
  Leaf& Own(size_t index) {
    Leaf*& leaf = slots_[index].leaf;
    if (leaf->owners == 1) return *leaf;
    --leaf->owners;
    Leaf* copy = NewLeaf();
    copy->size = leaf->size;
    std::copy(leaf->rows, leaf->rows + leaf->size, copy->rows);
    return *(leaf = copy);
  }
  // Rows that come in order leave full leaves behind. Returns where `at` is now.
  Position Split(Position at) {
    const bool at_end = at.leaf + 1 == slots_.size() && at.row == kLeafRows;
    const uint32_t kept = at_end ? kLeafRows : kLeafRows / 2;
    Leaf& left = Own(at.leaf);
    Leaf* right = NewLeaf();
    std::copy(left.rows + kept, left.rows + kLeafRows, right->rows);
    right->size = kLeafRows - kept;
    left.size = kept;
    slots_.insert(slots_.begin() + static_cast<ptrdiff_t>(at.leaf + 1),
                  {right->rows[0].key(), right});
    return at_end || at.row > kept ? Position{at.leaf + 1, at.row - kept} : at;
  }

  std::vector<Slot> slots_;
  std::vector<std::unique_ptr<Leaf>> leaves_;
  std::vector<Leaf*> spare_;
  size_t size_ = 0;
  mutable Position found_;  // only a guess: who has looked for a key often does so again
};

}  // namespace storpool::chunkstore
