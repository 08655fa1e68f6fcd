package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/warrenmq/warren/internal/objectstore"
)

var (
	// ErrExists means that UploadNew found an object with its key.
	ErrExists = errors.New("the object already exists")
	// ErrPartsRemain means that a multipart upload could not be aborted.
	ErrPartsRemain = errors.New("the incomplete multipart upload remains in the bucket")

	errNoConditions = errors.New("the store does not implement conditional writes")
)

// CheckUpload finds out whether the credentials may upload an object, by starting an upload and aborting it. It leaves an existing object
// alone.
func (s *Store) CheckUpload(ctx context.Context, key string) error {
	c := s.call(ctx, objectstore.OpPut, key)
	id, err := c.startUpload()
	if err != nil {
		return err
	}
	if err := c.abort(id); err != nil {
		return fmt.Errorf("%w: %w", ErrPartsRemain, err)
	}
	return nil
}

// UploadNew is like Upload, but asks the store to keep an existing object, and then returns ErrExists. That object can be its own, if a
// response was lost. A store without conditional writes replaces the object.
func (s *Store) UploadNew(ctx context.Context, key string, r io.Reader) error {
	c := s.call(ctx, objectstore.OpPut, key)
	c.onlyNew = true
	return c.upload(r)
}

// create sends the request that makes an object appear, with the call's condition if the store supports it.
func (c call) create(request func(c call) error) error {
	err := request(c)
	if err == errNoConditions {
		c.onlyNew = false
		return request(c)
	}
	return err
}

// createOptions returns the options for the request of create.
func (c call) createOptions() minio.PutObjectOptions {
	options := c.putOptions()
	if c.onlyNew {
		options.SetMatchETagExcept("*")
	}
	return options
}

// conditionError interprets the response to a request with createOptions.
func (c call) conditionError(err error) error {
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case c.onlyNew && status == http.StatusPreconditionFailed:
		return finalError{ErrExists}
	case c.onlyNew && status == http.StatusNotImplemented:
		return finalError{errNoConditions}
	}
	return err
}
