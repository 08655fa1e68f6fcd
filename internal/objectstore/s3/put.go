package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/warrenmq/warren/internal/objectstore"
)

const (
	maxParts = 10_000 // the limit of S3
	// After smallParts, parts are largePartFactor times as large, unless they must be equal. Most uploads thus need little memory, and the
	// largest has over 1 TiB.
	smallParts      = 5_000
	largePartFactor = 16
	// uploadAttempts lets Upload outlast an outage of some seconds, because its caller would have to start over.
	uploadAttempts = 8
	abortTimeout   = 10 * time.Second
)

// putOptions returns the options of a request that starts an object.
func (s *Store) putOptions() minio.PutObjectOptions {
	// Content-MD5 protects the content. Other checksums need chunked encodings that not all stores support.
	return minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true, ServerSideEncryption: s.encryption}
}

// Put implements objectstore.Store.
func (s *Store) Put(ctx context.Context, key string, content io.ReaderAt, size int64, digest [md5.Size]byte) error {
	_, err := s.call(ctx, objectstore.OpPut, key).put(content, size, digest)
	return err
}

// put returns the version ID of the new object, if the store reports one.
func (c call) put(content io.ReaderAt, size int64, digest [md5.Size]byte) (version string, err error) {
	_, err = c.send(content, size, func(body io.Reader) (string, error) {
		info, err := c.client.PutObject(c.ctx, c.location.Bucket, c.name(c.key), body, size, base64.StdEncoding.EncodeToString(digest[:]), "", c.createOptions())
		version = info.VersionID
		return info.ETag, c.conditionError(err)
	})
	return version, err
}

// send makes a request with a body, and returns the response's ETag.
func (c call) send(content io.ReaderAt, size int64, request func(body io.Reader) (etag string, err error)) (etag string, err error) {
	err = c.do(func() (err error) {
		body := &requestBody{content: io.NewSectionReader(content, 0, size), left: size}
		etag, err = request(body)
		if err := body.detach(); err != nil {
			return finalError{fmt.Errorf("put %q: read the content: %w", c.key, err)}
		}
		if err == nil && etag == "" {
			return errNotS3
		}
		return err
	})
	if e, ok := err.(*objectstore.Error); ok && strings.Contains(e.Detail, "InternalError") {
		e.Detail += "; check the store's log and free space" // SeaweedFS has no other response for full volumes
	}
	return etag, err
}

// requestBody tells the content's errors from the store's. It also keeps the transport from reading the content after the call.
type requestBody struct {
	mu      sync.Mutex
	content io.Reader // nil once detached
	left    int64
	err     error
}

func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.content == nil {
		return 0, io.ErrClosedPipe
	}
	n, err := b.content.Read(p)
	if b.left -= int64(n); err == io.EOF && b.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		b.err = err
	}
	return n, err
}

// detach returns the error of reading the content, if any.
func (b *requestBody) detach() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.content = nil
	return b.err
}

// Upload stores everything that r yields, with one part in memory at a time. The object appears only once r has returned io.EOF. After a
// failure, Upload removes the parts that it has sent. An error of r is returned unchanged.
func (s *Store) Upload(ctx context.Context, key string, r io.Reader) error {
	return s.call(ctx, objectstore.OpPut, key).upload(r)
}

func (c call) upload(r io.Reader) error {
	c.attempts = uploadAttempts
	part, err := readPart(r, make([]byte, c.partBytes))
	if err == io.EOF {
		return c.create(func(c call) error {
			_, err := c.put(bytes.NewReader(part), int64(len(part)), md5.Sum(part))
			return err
		})
	} else if err != nil {
		return err
	}
	id, err := c.startUpload()
	if err != nil {
		return err
	}
	if err := c.sendParts(id, part, r); err != nil {
		if abortErr := c.abort(id); abortErr != nil {
			return errors.Join(err, fmt.Errorf("%w: %v", ErrPartsRemain, abortErr))
		}
		return err
	}
	return nil
}

func (c call) startUpload() (id string, err error) {
	err = c.do(func() (err error) {
		id, err = c.client.NewMultipartUpload(c.ctx, c.location.Bucket, c.name(c.key), c.putOptions())
		if err == nil && id == "" {
			return errNotS3
		}
		return err
	})
	return id, err
}

// readPart fills buf, or returns less with an error. Unlike io.ReadFull, it does not confuse the end with r's own io.ErrUnexpectedEOF.
func readPart(r io.Reader, buf []byte) (part []byte, err error) {
	filled := 0
	for filled < len(buf) && err == nil {
		var n int
		n, err = r.Read(buf[filled:])
		filled += n
	}
	return buf[:filled], err
}

// sendParts sends a first part and the rest of r, and completes the upload.
func (c call) sendParts(id string, part []byte, r io.Reader) error {
	var parts []minio.CompletePart
	for last := false; len(part) > 0; {
		if len(parts) == maxParts {
			return fmt.Errorf("put %q: the content exceeds the limit of %d parts; set a larger --object-store-part-mib", c.key, maxParts)
		}
		number, size, digest := len(parts)+1, int64(len(part)), md5.Sum(part)
		options := minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(digest[:]), DisableContentSha256: true}
		etag, err := c.send(bytes.NewReader(part), size, func(body io.Reader) (string, error) {
			sent, err := c.client.PutObjectPart(c.ctx, c.location.Bucket, c.name(c.key), id, number, body, size, options)
			return sent.ETag, err
		})
		if err != nil {
			return err
		}
		if parts = append(parts, minio.CompletePart{PartNumber: number, ETag: etag}); last {
			break
		}
		if number == smallParts && !c.equalParts {
			part = make([]byte, len(part)*largePartFactor)
		}
		if part, err = readPart(r, part); err != nil && err != io.EOF {
			return err
		}
		last = err == io.EOF
	}
	return c.complete(id, parts)
}

func (c call) complete(id string, parts []minio.CompletePart) error {
	err := c.create(func(c call) error {
		options := c.createOptions()
		options.ServerSideEncryption = nil // Amazon S3 accepts these headers only at the start of an upload
		return c.do(func() error {
			_, err := c.client.CompleteMultipartUpload(c.ctx, c.location.Bucket, c.name(c.key), id, parts, options)
			return c.conditionError(err)
		})
	})
	if e, ok := err.(*objectstore.Error); ok && e.Cause == objectstore.Failed && len(parts) > smallParts && !c.equalParts {
		e.Detail += "; if the store requires parts of equal size, set --object-store-part-mib"
	}
	return err
}

// abort removes the parts of an upload, even if the call's context has ended.
func (c call) abort(id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), abortTimeout)
	defer cancel()
	c = c.call(ctx, objectstore.OpDelete, c.key)
	c.permission = "s3:AbortMultipartUpload"
	return c.do(func() error {
		err := c.client.AbortMultipartUpload(ctx, c.location.Bucket, c.name(c.key), id)
		if minio.ToErrorResponse(err).Code == minio.NoSuchUpload {
			return nil
		}
		return err
	})
}
