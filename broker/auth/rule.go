package auth

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/pattern"
)

// PasswordRule is what a new password must be like: RabbitMQ's credential validators. The
// zero one accepts all. Hashes cannot be judged, and are not.
type PasswordRule struct {
	By        Validator
	MinLength int              // bytes
	Pattern   *pattern.Pattern // found anywhere in it
	Hashing   string           // the algorithm by which it is stored; "": SHA256
}

// Validator is the part of a rule that counts.
type Validator uint8

const (
	AcceptEverything Validator = iota
	MinPasswordLength
	PasswordPattern
)

// Check refuses a password, with RabbitMQ's words.
func (r PasswordRule) Check(password string) error {
	switch {
	case r.By == MinPasswordLength && len(password) < r.MinLength:
		return fmt.Errorf("minimum required password length is %d", r.MinLength)
	case r.By == PasswordPattern && !r.Pattern.Match(password):
		return errors.New("provided password does not match the validator regular expression")
	}
	return nil
}

// Validate says what a rule lacks.
func (r PasswordRule) Validate() error {
	if r.By == PasswordPattern && r.Pattern == nil {
		return errors.New("the password validator needs a regular expression; set credential_validator.regexp")
	}
	return nil
}
