// A bucket of an S3-compatible service as a place for backups. Blocking; one thread at a time, but for abort().
// Source: the services' documentation of PutObject, GetObject, ListObjectsV2 and multipart uploads.
//
// A file of up to kPartBytes is one PUT; a larger one goes up in parts, and is there when the service has put them together.
// Both ask the service to refuse a name that is taken. What a killed writer leaves are parts of an upload, which nobody sees;
// the next one gives up those that are a day old.
#pragma once

#include <memory>

#include "backup/object_store.h"
#include "backup/s3/s3_settings.h"

namespace backup {

base::Result<std::unique_ptr<ObjectStore>> open_bucket(const S3Settings& settings, Variable variable);

}  // namespace backup
