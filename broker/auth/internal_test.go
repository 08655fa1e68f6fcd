package auth

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestVerifiedPasswordIsCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := User{Name: "u", PasswordHash: NewPasswordHash(PBKDF2, "right"), HashingAlgorithm: PBKDF2}
		c := New(Config{User: func(string) (User, bool) { return u, true }})
		login := func(password string) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := c.Authenticate(ctx, Credentials{User: "u", Password: password})
			return err
		}
		if err := login("right"); err != nil || login("wrong") == nil {
			t.Fatalf("the right password: %v, or a wrong one is taken", err)
		}
		c.passwords.hashing <- struct{}{} // hold the lock to block all hashing
		if err := login("right"); err != nil {
			t.Errorf("again: %v", err)
		}
		if err := login("wrong"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("a wrong password is answered without its hash: %v", err)
		}
		time.Sleep(defaultCacheTime)
		if err := login("right"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("after %v it is still known: %v", defaultCacheTime, err)
		}
	})
}

func TestPasswordChangeInvalidatesTheCache(t *testing.T) {
	first := User{Name: "u", PasswordHash: NewPasswordHash(SHA512, "old"), HashingAlgorithm: SHA512}
	for name, next := range map[string]User{
		"it is changed":        {Name: "u", PasswordHash: NewPasswordHash(SHA512, "new"), HashingAlgorithm: SHA512},
		"it is cleared":        {Name: "u", HashingAlgorithm: SHA512},
		"another algorithm":    {Name: "u", PasswordHash: first.PasswordHash, HashingAlgorithm: SHA256},
		"the user was deleted": {},
	} {
		u := first
		c := New(Config{User: func(name string) (User, bool) { return u, u.Name == name }})
		claim := Credentials{User: "u", Password: "old"}
		if _, err := c.Authenticate(t.Context(), claim); err != nil {
			t.Fatal(err)
		}
		u = next
		if _, err := c.Authenticate(t.Context(), claim); err == nil {
			t.Errorf("%s: the old password is taken", name)
		}
	}
}
