// Package encrypted reads and writes the rabbitmq.conf values that begin with "encrypted:".
//
// The rest of the value is Base64. It encodes a 16-byte salt, the cipher's initialization vector and the ciphertext. The plaintext is an
// Erlang term in the external term format, with PKCS #7 padding. PBKDF2 derives the key from the passphrase and the salt. RabbitMQ's format
// has no checksum, so the only sign of a wrong key is an invalid term.
//
// The package knows nothing about settings or files. It never panics on bad input, and its errors never contain a secret.
package encrypted

import (
	"bytes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
)

// Prefix marks an encrypted value.
const Prefix = "encrypted:"

const saltBytes = 16

// Errors from Decrypt.
var (
	ErrMalformed = errors.New("the value is not valid Base64, is truncated, or was encrypted with a different cipher")
	ErrWrongKey  = errors.New("the passphrase, cipher, hash or iteration count is wrong, or the encrypted value is not a string or a number")
)

// Encrypt returns an encrypted value, including Prefix. The result is different on every call.
func (k Key) Encrypt(t Term) (string, error) {
	salt := random(saltBytes)
	c, err := k.derive(salt)
	if err != nil {
		return "", err
	}
	iv, body := random(c.BlockSize()), pad(t.encode(), c.unitBytes())
	if c.counter {
		cipher.NewCTR(c.Block, iv).XORKeyStream(body, body)
	} else {
		cipher.NewCBCEncrypter(c.Block, iv).CryptBlocks(body, body)
	}
	return Prefix + base64.StdEncoding.EncodeToString(slices.Concat(salt, iv, body)), nil
}

// Decrypt decrypts a value, with or without Prefix.
func (k Key) Decrypt(value string) (Term, error) {
	b, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(value, Prefix))
	if err != nil || len(b) < saltBytes {
		return Term{}, ErrMalformed
	}
	c, err := k.derive(b[:saltBytes])
	if err != nil {
		return Term{}, err
	}
	if b = b[saltBytes:]; len(b) <= c.BlockSize() || len(b)%c.unitBytes() != 0 {
		return Term{}, ErrMalformed
	}
	iv, body := b[:c.BlockSize()], b[c.BlockSize():]
	if c.counter {
		cipher.NewCTR(c.Block, iv).XORKeyStream(body, body)
	} else {
		cipher.NewCBCDecrypter(c.Block, iv).CryptBlocks(body, body)
	}
	t, ok := decodeTerm(unpad(body, c.unitBytes()))
	if !ok {
		return Term{}, ErrWrongKey
	}
	return t, nil
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // it never fails
	return b
}

func pad(b []byte, unitBytes int) []byte { return append(b, padding(unitBytes-len(b)%unitBytes)...) }

// unpad removes the padding from a nonempty b. It returns nil if the padding is invalid.
func unpad(b []byte, unitBytes int) []byte {
	n := int(b[len(b)-1])
	if n == 0 || n > unitBytes || !bytes.HasSuffix(b, padding(n)) {
		return nil
	}
	return b[:len(b)-n]
}

func padding(n int) []byte { return bytes.Repeat([]byte{byte(n)}, n) }
