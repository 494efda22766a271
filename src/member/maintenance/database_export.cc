#include "member/maintenance/database_export.h"

#include "datadir/sha256.h"

namespace member {

using base::Result;

DatabaseExport::DatabaseExport(std::shared_ptr<const storage::View> view, std::optional<storage::bolt::KeyTotals> totals,
                               std::shared_ptr<std::atomic<bool>> totals_were_low)
    : view_(std::move(view)),
      writer_(std::make_unique<storage::bolt::Writer>(*view_, totals)),
      sha_(std::make_unique<datadir::Sha256>()),
      totals_were_low_(std::move(totals_were_low)) {}

DatabaseExport::~DatabaseExport() = default;

uint64_t DatabaseExport::size() const { return writer_->size(); }

void DatabaseExport::step() {
  if (writer_ == nullptr || !status_.ok()) return;
  const size_t before = buffer_.size();
  const Result<bool> done = measured_ ? writer_->read(&buffer_, kExportPieceBytes) : writer_->measure(kExportPieceBytes);
  if (done.status().code() == base::Code::kOutOfRange && totals_were_low_ != nullptr) {
    *totals_were_low_ = true;
    status_ = base::Status(base::Code::kUnavailable, "etcdserver: the snapshot is larger than announced; try again");
  } else if (!done.ok()) {
    status_ = done.status();
  } else if (!measured_) {
    measured_ = *done;
  } else {
    more_ = *done;
    if (sha_ == nullptr) return;
    sha_->add(std::string_view(buffer_).substr(before));
    if (!more_) digest_ = sha_->finish();
  }
}

void DatabaseExport::skip_digest() { sha_.reset(); }

void DatabaseExport::close() {
  writer_.reset();
  view_.reset();
  status_ = base::Status(base::Code::kUnavailable, "etcdserver: server stopped");
}

}  // namespace member
