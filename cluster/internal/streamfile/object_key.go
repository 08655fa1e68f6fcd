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

// ObjectKey returns the key of the file in an object store: CLUSTER/GROUP/QUEUE/NAME. The name is that of the local file, so an operator
// can copy a file in either direction. It includes the checksum, so two uploads with the same key have the same content.
func (id ID) ObjectKey(uploader string) string {
	return fmt.Sprintf("%s%d/%s%s", ObjectPrefix(uploader, id.Group), uint64(id.Queue), id, completeExtension)
}

// ParseObjectKey returns the file that a cluster uploads to the given key.
func ParseObjectKey(uploader, key string) (id ID, ok bool) {
	id, ok = parseID(strings.TrimSuffix(path.Base(key), completeExtension))
	return id, ok && id.ObjectKey(uploader) == key
}
