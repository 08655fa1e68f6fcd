package streamfile

import (
	"fmt"
	"path"
	"strings"
)

// ObjectPrefix returns the start of the keys of all objects that a cluster has uploaded for a group.
func ObjectPrefix(uploader string, group uint64) string {
	return fmt.Sprintf("%s/%d/", uploader, group)
}

// StreamPrefix returns the start of the keys of all objects that a cluster has uploaded for a stream.
func StreamPrefix(uploader string, group, stream uint64) string {
	return fmt.Sprintf("%s%d/", ObjectPrefix(uploader, group), stream)
}

// ObjectKey returns the key of the file in an object store: CLUSTER/GROUP/QUEUE/NAME. The name is that of the local file, so an operator
// can copy a file in either direction. It includes the checksum, so two uploads with the same key have the same content.
func (id ID) ObjectKey(uploader string) string {
	return StreamPrefix(uploader, id.Group, uint64(id.Queue)) + id.String() + completeExtension
}

// ParseObjectKey returns the file that a cluster uploads to the given key.
func ParseObjectKey(uploader, key string) (id ID, ok bool) {
	id, ok = parseID(strings.TrimSuffix(path.Base(key), completeExtension))
	return id, ok && id.ObjectKey(uploader) == key
}
