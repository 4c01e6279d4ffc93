// What RocksDB's C API lacks: a file system for working files, and the length of the MANIFEST that belongs to a set
// of files. `native.rs` is the only caller.

#include <memory>
#include <string>
#include <vector>

#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/file_system.h"

using namespace ROCKSDB_NAMESPACE;

// As in RocksDB's db/c.cc, whose version is pinned.
struct rocksdb_t {
  DB* rep;
};
struct rocksdb_env_t {
  Env* rep;
  bool is_default;
};

namespace {

using Closed = void (*)(const char* path, size_t length);

class WorkingFile : public FSWritableFileOwnerWrapper {
 public:
  WorkingFile(std::unique_ptr<FSWritableFile> file, std::string path, Closed closed)
      : FSWritableFileOwnerWrapper(std::move(file)), path_(std::move(path)), closed_(closed) {}

  IOStatus Sync(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus Fsync(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus RangeSync(uint64_t, uint64_t, const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  // The upload reads the file next.
  IOStatus InvalidateCache(size_t, size_t) override { return IOStatus::OK(); }

  IOStatus Close(const IOOptions& options, IODebugContext* debug) override {
    IOStatus status = target()->Close(options, debug);
    if (status.ok()) closed_(path_.data(), path_.size());
    return status;
  }

 private:
  std::string path_;
  Closed closed_;
};

class WorkingDirectory : public FSDirectory {
 public:
  IOStatus Fsync(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
};

// Never syncs: a database that outlives its process is restored from a snapshot, and is not opened again.
class WorkingFiles : public FileSystemWrapper {
 public:
  explicit WorkingFiles(Closed closed) : FileSystemWrapper(FileSystem::Default()), closed_(closed) {}

  const char* Name() const override { return "FlottWorkingFiles"; }

  IOStatus NewWritableFile(const std::string& path, const FileOptions& options, std::unique_ptr<FSWritableFile>* file,
                           IODebugContext* debug) override {
    FileOptions plain = options;
    plain.allow_fallocate = false;
    IOStatus status = target()->NewWritableFile(path, plain, file, debug);
    if (status.ok()) *file = std::make_unique<WorkingFile>(std::move(*file), path, closed_);
    return status;
  }

  IOStatus NewDirectory(const std::string&, const IOOptions&, std::unique_ptr<FSDirectory>* directory,
                        IODebugContext*) override {
    *directory = std::make_unique<WorkingDirectory>();
    return IOStatus::OK();
  }

  IOStatus SyncFile(const std::string&, const FileOptions&, const IOOptions&, bool, IODebugContext*) override {
    return IOStatus::OK();
  }

 private:
  Closed closed_;
};

}  // namespace

// The environment lives as long as the process, and keeps the first `closed`. Its handle belongs to the caller.
extern "C" rocksdb_env_t* flott_working_env(Closed closed) {
  static Env* env = NewCompositeEnv(std::make_shared<WorkingFiles>(closed)).release();
  return new rocksdb_env_t{env, true};
}

extern "C" bool flott_live_files(rocksdb_t* database, uint64_t* manifest_bytes, void* names,
                                 void (*add)(void* names, const char* name, size_t length)) {
  std::vector<std::string> files;
  if (!database->rep->GetLiveFiles(files, manifest_bytes, /*flush_memtable=*/false).ok()) return false;
  for (const std::string& file : files) add(names, file.data(), file.size());
  return true;
}
