package s3

import (
	"context"
	"crypto/md5"
	"crypto/rand"
	"strings"

	"github.com/warrenmq/warren/internal/objectstore"
)

// IsVersioned reports whether the bucket keeps the data of deleted objects as noncurrent versions. If the store does not reveal the
// bucket's setting, which takes a permission of its own, it writes and deletes a temporary object below "check/".
func (s *Store) IsVersioned(ctx context.Context) (versioned bool, err error) {
	if s.call(ctx, objectstore.OpStat, "").do(func() error {
		setting, err := s.client.GetBucketVersioning(ctx, s.location.Bucket)
		versioned = setting.Enabled()
		return err
	}) == nil {
		return versioned, nil
	}
	key := "check/" + rand.Text()
	version, err := s.call(ctx, objectstore.OpPut, key).put(strings.NewReader(key), int64(len(key)), md5.Sum([]byte(key)))
	if err != nil {
		return false, err
	}
	return version != "" && version != "null", s.Delete(ctx, key)
}
