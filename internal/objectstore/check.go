package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"
)

// cleanupTimeout limits the deletion of Check's object, which is also tried after the context has ended.
const cleanupTimeout = 5 * time.Second

// Check tests every operation on a temporary object below "check/". It stops at the first failure.
func Check(ctx context.Context, store Store) (err error) {
	key, content := "check/"+rand.Text(), []byte(rand.Text()+rand.Text())
	// Some stores create a missing bucket for a Put, which would hide a misspelled name.
	if _, err := isListed(ctx, store, key); err != nil {
		return err
	}
	putErr := store.Put(ctx, key, bytes.NewReader(content), int64(len(content)), md5.Sum(content))
	if err = putErr; err == nil {
		err = checkObject(ctx, store, key, content)
	}
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if deleteErr := store.Delete(cleanup, key); deleteErr != nil && putErr == nil {
		return errors.Join(err, fmt.Errorf("the test object remains in the bucket: %w", deleteErr))
	}
	if err != nil {
		return err
	}
	// Amazon S3 reports a missing object as a lack of permission unless the credentials may list the bucket.
	if _, err = store.Stat(ctx, key); err == nil {
		return &Error{Op: OpDelete, Key: key, Cause: Failed, Detail: "the object still exists after its deletion"}
	} else if CauseOf(err) != NotFound {
		return err
	}
	return nil
}

func checkObject(ctx context.Context, store Store, key string, content []byte) error {
	const offset, length = 10, 20
	body, err := store.Get(ctx, key, offset, length)
	if err != nil {
		return err
	}
	defer body.Close()
	if got, err := io.ReadAll(body); err != nil {
		return err
	} else if !bytes.Equal(got, content[offset:offset+length]) {
		return &Error{Op: OpGet, Key: key, Cause: Failed, Detail: "the data read back differs from the data written"}
	}
	listed, err := isListed(ctx, store, key)
	if err == nil && !listed {
		return &Error{Op: OpList, Key: key, Cause: Failed, Detail: "the listing lacks an object that was just written"}
	}
	return err
}

func isListed(ctx context.Context, store Store, key string) (bool, error) {
	for object, err := range store.List(ctx, key) {
		return err == nil && object.Key == key, err
	}
	return false, nil
}
