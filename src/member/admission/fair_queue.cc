#include "member/admission/fair_queue.h"

#include <algorithm>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/verify.h"

namespace member {

// Invariant: a flow is in its parent's `order` exactly if is_ready(), and `size` counts the items at and below it.
struct FairQueue::Flow {
  struct Entry {
    uint64_t cost;
    std::unique_ptr<Item> item;
  };
  // Flows of equal rank are served in the order of their insertion. Sparse flows have rank 0.
  struct Place {
    mutable uint64_t rank;  // changed in place if the flow is alone, as it is at most levels
    Flow* flow;
    bool operator<(const Place& other) const { return rank < other.rank; }
  };
  using Order = std::multiset<Place>;
  static constexpr uint64_t kSparseRank = 0;
  static constexpr uint64_t kSharedChild = 0;
  static constexpr uint64_t kQuantum = 16u << 10;

  bool is_ready() const { return !suspended && (!order.empty() || !entries.empty()); }

  // REQUIRES: !order.empty().
  Flow& next_child() const {
    const auto backlogged = sparse_lead > kBurst ? order.upper_bound({kSparseRank, nullptr}) : order.end();
    return *(backlogged == order.end() ? order.begin() : backlogged)->flow;
  }

  uint64_t child_key(size_t level, uint64_t key) const {
    const bool is_full = level == 1 && children.size() >= kChildrenOfClientMax;
    return is_full && !children.contains(key) ? kSharedChild : key;
  }

  // Moves the flow behind the others of its rank, or out of the order.
  void requeue() {
    const bool was_ready = position.has_value();
    const bool stays = was_ready && is_ready() && parent->order.size() == 1;
    if (was_ready && !stays) node = parent->order.extract(*std::exchange(position, std::nullopt));
    if (!is_ready()) return;
    if (!was_ready) {
      served = std::max(served, parent->virtual_time);
      sparse_until = parent->virtual_time + kBurst;
    }
    sparse = served <= sparse_until;
    const uint64_t rank = sparse ? kSparseRank : served + 1;
    if (position) {
      (*position)->rank = rank;
    } else {
      if (node) node.value().rank = rank;
      position = node ? parent->order.insert(std::move(node)) : parent->order.insert({rank, this});
    }
    served_at_requeue = served;
  }

  void add_cost(uint64_t cost) {
    served += cost;
    if (!is_ready() || served - served_at_requeue >= kQuantum) requeue();
  }

  // Restores the invariant after is_ready() may have changed. Flows that stay ready keep their place.
  void update_readiness() {
    for (Flow* flow = this; flow->parent != nullptr && flow->is_ready() != flow->position.has_value(); flow = flow->parent) {
      flow->requeue();
    }
  }

  void count_added() {
    for (Flow* flow = this; flow != nullptr; flow = flow->parent) {
      if (flow->size++ == 0 && flow->parent != nullptr) ++flow->parent->busy_children;
    }
  }
  void count_removed() {
    for (Flow* flow = this; flow != nullptr; flow = flow->parent) {
      if (--flow->size == 0 && flow->parent != nullptr) --flow->parent->busy_children;
    }
  }

  void remove_if(const std::function<bool(const Item&)>& predicate, std::vector<std::unique_ptr<Item>>& removed) {
    for (auto& [key, child] : children) child->remove_if(predicate, removed);
    for (auto entry = entries.begin(); entry != entries.end();) {
      if (!predicate(*entry->item)) {
        ++entry;
        continue;
      }
      removed.push_back(std::move(entry->item));
      entry = entries.erase(entry);
      count_removed();
    }
    update_readiness();
  }

  // Returns whether this flow can be forgotten too.
  bool forget_idle() {
    std::erase_if(children, [](const auto& child) { return child.second->forget_idle(); });
    const bool was_used = std::exchange(used, size > 0 || taken > 0);
    return !was_used && !used && !suspended && children.empty();
  }

  size_t descendants() const {
    size_t count = children.size();
    for (const auto& [key, child] : children) count += child->descendants();
    return count;
  }

  // As a child.
  Flow* parent = nullptr;
  uint64_t served = 0, served_at_requeue = 0;
  std::optional<Order::iterator> position;
  Order::node_type node;  // kept while the flow is out of the order, so that returning allocates nothing
  uint64_t sparse_until = 0;
  bool sparse = false;
  bool used = false;  // since the last forget_idle()
  size_t size = 0;

  // As a parent.
  std::map<uint64_t, std::unique_ptr<Flow>> children;
  Order order;
  uint64_t virtual_time = 0;
  uint64_t sparse_lead = 0;  // cost by which the sparse children are ahead of the backlogged ones
  size_t busy_children = 0;  // that have items

  // As a leaf.
  std::list<Entry> entries;
  size_t taken = 0;  // and not released
  bool suspended = false;
};

FairQueue::FairQueue() : root_(std::make_unique<Flow>()) {}
FairQueue::~FairQueue() = default;

void FairQueue::push(const Path& path, uint64_t cost, std::unique_ptr<Item> item) {
  Flow* flow = root_.get();
  for (size_t level = 0; level < kLevels; ++level) {
    std::unique_ptr<Flow>& child = flow->children[flow->child_key(level, path[level])];
    if (child == nullptr) {
      child = std::make_unique<Flow>();
      child->parent = flow;
    }
    flow = child.get();
  }
  flow->used = true;
  flow->entries.push_back({cost, std::move(item)});
  flow->count_added();
  flow->update_readiness();
}

bool FairQueue::ready() const { return root_->is_ready(); }
size_t FairQueue::size() const { return root_->size; }

FairQueue::Flow& FairQueue::next_leaf() const {
  VERIFY(ready());
  Flow* flow = root_.get();
  for (size_t level = 0; level < kLevels; ++level) flow = &flow->next_child();
  return *flow;
}

const FairQueue::Item& FairQueue::front() const { return *next_leaf().entries.front().item; }

FairQueue::Taken FairQueue::pop() {
  Flow& leaf = next_leaf();
  Flow::Entry entry = std::move(leaf.entries.front());
  leaf.entries.pop_front();
  leaf.count_removed();
  ++leaf.taken;
  for (Flow* flow = &leaf; flow->parent != nullptr; flow = flow->parent) {
    Flow& parent = *flow->parent;
    if (flow->sparse) {
      const bool others_wait = parent.order.rbegin()->rank != Flow::kSparseRank;
      parent.sparse_lead = others_wait ? parent.sparse_lead + entry.cost : 0;
    } else {
      parent.sparse_lead -= std::min(parent.sparse_lead, entry.cost);
      parent.virtual_time = std::max(parent.virtual_time, flow->served);
    }
    flow->add_cost(entry.cost);
  }
  return {std::move(entry.item), &leaf};
}

std::unique_ptr<FairQueue::Item> FairQueue::take() {
  constexpr size_t kForgetEvery = 256;
  Taken taken = pop();
  release(taken.flow);
  if (++taken_ >= kForgetEvery + size()) {  // Forgetting visits all flows.
    taken_ = 0;
    forget_idle();
  }
  return std::move(taken.item);
}

void FairQueue::charge(Flow* flow, uint64_t cost) {
  for (; flow != root_.get(); flow = flow->parent) flow->add_cost(cost);
}

void FairQueue::release(Flow* flow) {
  VERIFY(flow->taken > 0);
  --flow->taken;
}

void FairQueue::suspend_front() {
  Flow& leaf = next_leaf();
  leaf.suspended = true;
  leaf.update_readiness();
  suspended_.push_back(&leaf);
}

void FairQueue::resume_all() {
  for (Flow* leaf : suspended_) {
    leaf->suspended = false;
    leaf->update_readiness();
  }
  suspended_.clear();
}

bool FairQueue::is_heaviest(const Path& path) const {
  const Flow* flow = root_.get();
  for (size_t level = 0; level < kLevels; ++level) {
    const auto child = flow->children.find(flow->child_key(level, path[level]));
    if (child == flow->children.end() || flow->size == 0) return false;
    if (child->second->size * flow->busy_children < flow->size) return false;
    flow = child->second.get();
  }
  return true;
}

std::vector<std::unique_ptr<FairQueue::Item>> FairQueue::remove_if(const std::function<bool(const Item&)>& predicate) {
  std::vector<std::unique_ptr<Item>> removed;
  if (size() > 0) root_->remove_if(predicate, removed);
  return removed;
}

void FairQueue::forget_idle() { (void)root_->forget_idle(); }

size_t FairQueue::flows_for_test() const { return root_->descendants(); }

}  // namespace member
