#include "auth/backward_ranges.h"

#include <algorithm>
#include <string>

#include "base/verify.h"

namespace auth {
namespace {

constexpr std::string_view kUnboundedEnd("\0", 1);
constexpr int kNone = -1;

// Half-open; an empty end is the end of all keys.
int compare_ends(std::string_view a, std::string_view b) {
  if (a.empty() || b.empty()) return static_cast<int>(a.empty()) - static_cast<int>(b.empty());
  return a.compare(b);
}

// A red-black tree in order of begin, then end; equals go to the right.
class Tree {
 public:
  void insert(std::string_view begin, std::string end) {
    const int added = static_cast<int>(nodes_.size());
    nodes_.push_back({begin, std::move(end)});
    int parent = kNone;
    for (int at = root_; at != kNone; at = child(at, is_before(added, at))) parent = at;
    nodes_[added].parent = parent;
    (parent == kNone ? root_ : child(parent, is_before(added, parent))) = added;
    rebalance(added);
  }

  // Whether an overlap search for `requested` reaches a permission that contains its key. The search skips the subtree of a
  // node that ends at or before the key and begins at or after the end.
  bool reaches(const KeyRange& requested) { return reaches(root_, requested); }

 private:
  struct Node {
    std::string_view begin;
    std::string end;
    int left = kNone, right = kNone, parent = kNone;
    bool red = true;
  };

  int& child(int at, bool left) { return left ? nodes_[at].left : nodes_[at].right; }
  bool is_red(int at) const { return at != kNone && nodes_[at].red; }
  bool is_before(int a, int b) const {
    const int order = nodes_[a].begin.compare(nodes_[b].begin);
    return order != 0 ? order < 0 : compare_ends(nodes_[a].end, nodes_[b].end) < 0;
  }

  // The child on the other side takes the place of `at`, which becomes its child on side `left`.
  void rotate(int at, bool left) {
    const int pivot = child(at, !left), parent = nodes_[at].parent;
    const int moved = child(pivot, left);
    child(at, !left) = moved;
    if (moved != kNone) nodes_[moved].parent = at;
    nodes_[pivot].parent = parent;
    (parent == kNone ? root_ : child(parent, nodes_[parent].left == at)) = pivot;
    child(pivot, left) = at;
    nodes_[at].parent = pivot;
  }

  void rebalance(int at) {
    while (is_red(nodes_[at].parent)) {
      int parent = nodes_[at].parent;
      const int grandparent = nodes_[parent].parent;
      const bool left = nodes_[grandparent].left == parent;
      const int uncle = child(grandparent, !left);
      nodes_[grandparent].red = true;
      if (is_red(uncle)) {
        nodes_[parent].red = nodes_[uncle].red = false;
        at = grandparent;
        continue;
      }
      if (at == child(parent, !left)) {
        rotate(parent, left);
        std::swap(at, parent);
      }
      nodes_[parent].red = false;
      rotate(grandparent, !left);
    }
    nodes_[root_].red = false;
  }

  bool reaches(int at, const KeyRange& requested) const {
    if (at == kNone) return false;
    const Node& node = nodes_[at];
    if (requested.key < node.begin) return reaches(node.left, requested);
    if (compare_ends(requested.key, node.end) < 0) return true;
    return node.begin < requested.range_end && (reaches(node.left, requested) || reaches(node.right, requested));
  }

  std::vector<Node> nodes_;
  int root_ = kNone;
};

}  // namespace

bool contains_backward(const std::vector<KeyRange>& granted, const KeyRange& requested) {
  VERIFY(is_backward(requested));
  Tree tree;
  for (const KeyRange& range : granted) {
    if (range.range_end.empty()) {
      tree.insert(range.key, std::string(range.key) + '\0');
    } else {
      tree.insert(range.key, std::string(range.range_end == kUnboundedEnd ? std::string_view() : range.range_end));
    }
  }
  return tree.reaches(requested);
}

}  // namespace auth
