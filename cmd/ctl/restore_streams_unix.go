//go:build unix

package ctl

import (
	"context"

	clustercapture "github.com/warrenmq/warren/cluster/capture"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
)

func openStreamBucket(store objectstore.Store, skipUnreadable bool) (streamBucket, error) {
	bucket := clustercapture.FromBucket(store)
	bucket.SkipUnreadable = skipUnreadable
	return streamBucket{
		manifests: bucket.Manifests,
		scan: func(ctx context.Context, e manifest.Entry, progress func(done, all int64)) (manifest.Report, backupMaker, error) {
			s, err := bucket.Scan(ctx, e, progress)
			if err != nil {
				return manifest.Report{}, nil, err
			}
			return s.Report, s.Backup, nil
		},
	}, nil
}
