package s3

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/warrenmq/warren/internal/objectstore"
)

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if offset < 0 || length < 0 {
		return nil, fmt.Errorf("get %q: invalid range of %d bytes at offset %d", key, length, offset)
	}
	length = min(length, math.MaxInt64-offset)
	c := s.call(ctx, objectstore.OpGet, key)
	if length == 0 { // HTTP has no empty range
		if _, err := c.stat(); err != nil {
			return nil, err
		}
		return http.NoBody, nil
	}
	body, object, err := c.open(offset, length)
	if err != nil {
		return nil, err
	}
	return &download{call: c, body: body, left: max(0, min(length, object.Size-offset))}, nil
}

// Stat implements objectstore.Store.
func (s *Store) Stat(ctx context.Context, key string) (objectstore.Object, error) {
	return s.call(ctx, objectstore.OpStat, key).stat()
}

// stat reads the first byte, because the response to a HEAD request has no error code.
func (c call) stat() (objectstore.Object, error) {
	body, object, err := c.open(0, 1)
	if err != nil {
		return objectstore.Object{}, err
	}
	defer body.Close()
	_, err = io.Copy(io.Discard, &download{call: c, body: body, left: min(1, object.Size)})
	return object, err
}

// open requests a range. The body starts at the offset, and may go on beyond the range.
func (c call) open(offset, length int64) (body io.ReadCloser, object objectstore.Object, err error) {
	var options minio.GetObjectOptions
	options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	err = c.do(func() (err error) {
		var info minio.ObjectInfo
		var header http.Header
		body, info, header, err = c.client.GetObject(c.ctx, c.location.Bucket, c.name(c.key), options)
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			body = http.NoBody
			info, err = c.client.StatObject(c.ctx, c.location.Bucket, c.name(c.key), minio.StatObjectOptions{})
			if err == nil && (info.Size < 0 || info.Size > offset) {
				return protocolError("the store rejects a range that is within the object")
			}
		} else if err == nil {
			if info.Size, err = objectSize(header.Get("Content-Range"), info.Size, offset, length); err != nil {
				body.Close()
			}
		}
		if err == nil && info.ETag == "" {
			body.Close()
			return errNotS3
		}
		object = objectstore.Object{Key: c.key, Size: info.Size, ETag: info.ETag, Modified: info.LastModified}
		return err
	})
	return body, object, c.confirmAbsence(err)
}

// objectSize checks that a response has the requested range, and returns the size of the whole object.
func objectSize(contentRange string, contentLength, offset, length int64) (int64, error) {
	if contentRange == "" {
		if offset > 0 || contentLength < 0 {
			return 0, protocolError("the store or a proxy ignores the Range header")
		}
		return contentLength, nil
	}
	var first, last, size int64
	if _, err := fmt.Sscanf(contentRange, "bytes %d-%d/%d", &first, &last, &size); err != nil || first != offset || last < first || last != min(offset+length, size)-1 {
		return 0, protocolError("the store returned a different range than requested")
	}
	return size, nil
}

// download reads the bytes that a response has announced. It returns io.EOF only after all of them.
type download struct {
	call call
	body io.ReadCloser
	left int64
}

func (d *download) Read(p []byte) (int, error) {
	if d.left == 0 {
		return 0, io.EOF
	}
	n, err := d.body.Read(p[:min(int64(len(p)), d.left)])
	if d.left -= int64(n); d.left == 0 || err == nil {
		return n, nil
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, d.call.failure(d.call.classify(err, d.call.credentials.latest()))
}

func (d *download) Close() error { return d.body.Close() }
