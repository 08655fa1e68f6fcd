package auth

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/pattern"
)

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
