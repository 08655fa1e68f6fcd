package s3

import (
	"errors"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// Encryption selects the server-side encryption that uploads ask for. Its zero value leaves that to the bucket.
type Encryption struct {
	Algorithm string // AES256, aws:kms or aws:kms:dsse
	KMSKeyID  string // default: the store's own key
}

// Validate reports an unknown algorithm, or a key that the algorithm cannot use.
func (e Encryption) Validate() error {
	switch {
	case e.Algorithm != "" && e.Algorithm != "AES256" && !e.usesKMS():
		return errors.New("the encryption must be AES256, aws:kms or aws:kms:dsse")
	case e.KMSKeyID != "" && !e.usesKMS():
		return errors.New("a KMS key needs the encryption aws:kms or aws:kms:dsse")
	case strings.ContainsFunc(e.KMSKeyID, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("the KMS key ID must have only printable ASCII characters, without spaces or line breaks")
	}
	return nil
}

func (e Encryption) usesKMS() bool { return e.Algorithm == "aws:kms" || e.Algorithm == "aws:kms:dsse" }

// Type implements encrypt.ServerSide. The client's own implementations lack aws:kms:dsse.
func (e Encryption) Type() encrypt.Type {
	if e.usesKMS() {
		return encrypt.KMS
	}
	return encrypt.S3
}

// Marshal implements encrypt.ServerSide.
func (e Encryption) Marshal(h http.Header) {
	if e.Algorithm != "" {
		h.Set(encrypt.SseGenericHeader, e.Algorithm)
	}
	if e.KMSKeyID != "" {
		h.Set(encrypt.SseKmsKeyID, e.KMSKeyID)
	}
}
