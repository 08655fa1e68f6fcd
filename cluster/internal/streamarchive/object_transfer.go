package streamarchive

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

// statTimeout limits how long a store that hangs can delay the work on local files.
const statTimeout = 10 * time.Second

var (
	errStoreNotSet = errors.New("this node has no object store; set object_store on every node")
	errNoClusterID = errors.New("the cluster's ID is not known yet")
)

// objects returns the node's object store, or nil.
func (n *Node) objects() objectstore.Store { return n.cfg.Storage.Objects }

// uploader returns the ID below which this node writes objects. The caller must not hold the state lock.
func (n *Node) uploader() (string, error) {
	if n.objects() == nil {
		return "", errStoreNotSet
	}
	if id := n.cfg.Storage.ClusterID(); id != "" {
		return id, nil
	}
	return "", errNoClusterID
}

// checkOwner must succeed before each change to the store.
func (n *Node) checkOwner(ctx context.Context) error {
	if check := n.cfg.Storage.CheckOwner; check != nil {
		return check(ctx)
	}
	return nil
}

// statObject looks for a file's object in this node's store. An error means that the store has failed, which says nothing about the object.
func (n *Node) statObject(ctx context.Context, id streamfile.ID, uploader string) (o objectstore.Object, found bool, err error) {
	key := id.ObjectKey(uploader)
	ctx, cancel := context.WithTimeoutCause(ctx, statTimeout, &objectstore.Error{Op: objectstore.OpStat, Key: key, Cause: objectstore.Slow})
	defer cancel()
	o, err = n.objects().Stat(ctx, key)
	if objectstore.CauseOf(err) == objectstore.NotFound {
		return o, false, nil
	}
	return o, err == nil, err
}

// versionOf returns a text that changes when an object is written. The ETag is not enough: a store computes it from the uploaded bytes, so
// an object that has rotted and its restored copy have the same one.
func versionOf(o objectstore.Object) string { return fmt.Sprint(o.ETag, " ", o.Modified.UnixNano()) }

// seesObject reports whether this node has a store in which a file's object has the right size.
func (n *Node) seesObject(ctx context.Context, id streamfile.ID, uploader string) (bool, error) {
	if n.objects() == nil {
		return false, nil
	}
	o, found, err := n.statObject(ctx, id, uploader)
	return found && o.Size == int64(id.Size), err
}

// verifyObject reads a whole object, and fails with streamfile.ErrCorrupt unless it is the given file.
func (n *Node) verifyObject(ctx context.Context, id streamfile.ID, uploader string, size int64) error {
	if size != int64(id.Size) {
		return fmt.Errorf("%w: the object has %d bytes instead of %d", streamfile.ErrCorrupt, size, id.Size)
	}
	read, done := streamfile.ScanObject(ctx, n.objects(), id.ObjectKey(uploader), size)
	defer done()
	return streamfile.VerifyContent(id, read, nil)
}

// uploadFile copies a local file to the store, and returns once it has read the object back and verified it.
func (n *Node) uploadFile(ctx context.Context, id streamfile.ID, uploader string) error {
	if !wait.Send(ctx, n.uploading, struct{}{}) {
		return context.Cause(ctx)
	}
	defer func() { <-n.uploading }()
	if err := n.checkOwner(ctx); err != nil {
		return err
	}
	if err := n.Files.Verify(id, func(int) error { return ctx.Err() }); err != nil {
		return err
	}
	file, size, digest := rawFile{n.Files, id}, int64(id.Size), md5.New()
	if _, err := io.CopyBuffer(digest, io.NewSectionReader(file, 0, size), make([]byte, copyBytes)); err != nil {
		return err
	}
	if err := n.objects().Put(ctx, id.ObjectKey(uploader), file, size, [md5.Size]byte(digest.Sum(nil))); err != nil {
		return err
	}
	if err := n.verifyObject(ctx, id, uploader, size); err != nil {
		return fmt.Errorf("verify the uploaded object %q: %w", id.ObjectKey(uploader), err)
	}
	return nil
}

// rawFile is a segment file as an io.ReaderAt.
type rawFile struct {
	files *streamfile.Store
	id    streamfile.ID
}

func (f rawFile) ReadAt(p []byte, offset int64) (int, error) {
	n := int(min(int64(len(p)), max(int64(f.id.Size)-offset, 0)))
	if n > 0 {
		if err := f.files.ReadRaw(f.id, p[:n], offset); err != nil {
			return 0, err
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
