package ctl

import "github.com/warrenmq/warren/internal/objectstore"

// openStreamBucket fails, because the code that reads segment files is part of the node, which does not build for Windows.
func openStreamBucket(objectstore.Store, bool) (streamBucket, error) {
	return streamBucket{}, misuse("restore_streams does not run on Windows; run it on a node, or on another Linux or macOS machine.")
}
