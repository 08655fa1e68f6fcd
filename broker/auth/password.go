package auth

import (
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/pattern"
)

// RabbitMQ's names for the hashing algorithms. MD5 is only used to verify users imported from old brokers.
const (
	SHA256 = "rabbit_password_hashing_sha256"
	SHA512 = "rabbit_password_hashing_sha512"
	MD5    = "rabbit_password_hashing_md5"
	PBKDF2 = "rabbit_password_hashing_pbkdf2_sha256"
)

// A stored password hash is the salt followed by the digest. It does not record the parameters below, which match RabbitMQ's.
const (
	saltBytes        = 4
	pbkdf2SaltBytes  = 16
	pbkdf2Iterations = 210_000
)

func saltLength(algorithm string) int {
	if algorithm == PBKDF2 {
		return pbkdf2SaltBytes
	}
	return saltBytes
}

// NewPasswordHash hashes a password with the given algorithm ("" means SHA256) and a random salt.
func NewPasswordHash(algorithm, password string) []byte {
	salt := make([]byte, saltLength(algorithm))
	rand.Read(salt) // never fails
	return append(salt, saltedHash(algorithm, salt, password)...)
}

// HashPassword returns the SHA256 PasswordHash for a password and a random 4-byte salt.
func HashPassword(password string, salt [saltBytes]byte) []byte {
	return append(salt[:], saltedHash(SHA256, salt[:], password)...)
}

// CheckPassword verifies password in constant time. It always returns false for a user without a password hash.
func (u *User) CheckPassword(password string) bool {
	stored, salt := u.PasswordHash, saltLength(u.HashingAlgorithm)
	usable := len(stored) > salt
	if !usable {
		stored = make([]byte, salt+sha256.Size)
	}
	hash := saltedHash(u.HashingAlgorithm, stored[:salt], password)
	return subtle.ConstantTimeCompare(hash, stored[salt:]) == 1 && usable
}

func saltedHash(algorithm string, salt []byte, password string) []byte {
	salted := append(append(make([]byte, 0, len(salt)+len(password)), salt...), password...)
	switch algorithm {
	case "", SHA256:
		h := sha256.Sum256(salted)
		return h[:]
	case SHA512:
		h := sha512.Sum512(salted)
		return h[:]
	case MD5:
		h := md5.Sum(salted)
		return h[:]
	case PBKDF2:
		h, err := pbkdf2.Key(sha256.New, password, salt, pbkdf2Iterations, sha256.Size)
		if err != nil {
			panic(err) // unreachable: only an invalid length causes an error, and the lengths are constants
		}
		return h
	default:
		return nil // never matches a stored hash
	}
}

// PasswordRule validates new passwords like RabbitMQ's credential validators. The zero value accepts any password.
// Passwords given as hashes cannot be validated.
type PasswordRule struct {
	By        Validator
	MinLength int              // bytes
	Pattern   *pattern.Pattern // may match anywhere in the password
	Hashing   string           // hashing algorithm for new passwords; default SHA256
}

// Validator selects the check that a PasswordRule applies.
type Validator uint8

const (
	AcceptEverything Validator = iota
	MinPasswordLength
	PasswordPattern
)

// Check validates a password. Its error texts match RabbitMQ's.
func (r PasswordRule) Check(password string) error {
	switch {
	case r.By == MinPasswordLength && len(password) < r.MinLength:
		return fmt.Errorf("minimum required password length is %d", r.MinLength)
	case r.By == PasswordPattern && !r.Pattern.Match(password):
		return errors.New("provided password does not match the validator regular expression")
	}
	return nil
}

// Validate reports missing settings.
func (r PasswordRule) Validate() error {
	if r.By == PasswordPattern && r.Pattern == nil {
		return errors.New("the password validator needs a regular expression; set credential_validator.regexp")
	}
	return nil
}
