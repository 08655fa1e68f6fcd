package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"
)

// verified checks the passwords of stored users, and keeps for a while that one was right. It holds no
// passwords, and what it keeps is about one stored hash: a changed password counts at once.
type verified struct {
	salt    [32]byte
	right   Memory[[sha256.Size]byte, struct{}]
	hashing chan struct{} // held for a PBKDF2: whoever guesses gets one processor at most
}

func newVerified() *verified {
	v := &verified{hashing: make(chan struct{}, 1)}
	v.right.Max = cachedMax
	rand.Read(v.salt[:]) // which never fails
	return v
}

// check is u.CheckPassword. Its error is ErrUnavailable: ctx has ended before the password's turn.
func (v *verified) check(ctx context.Context, u *User, password string) (bool, error) {
	key := v.key(u, password)
	if _, ok := v.right.Find(key); ok {
		return true, nil
	}
	if u.HashingAlgorithm == PBKDF2 {
		select {
		case v.hashing <- struct{}{}:
			defer func() { <-v.hashing }()
		case <-ctx.Done():
			return false, fmt.Errorf("%w: too many passwords wait to be checked: %w", ErrUnavailable, ctx.Err())
		}
		if _, ok := v.right.Find(key); ok { // of a storm all but the first
			return true, nil
		}
	}
	if !u.CheckPassword(password) {
		return false, nil
	}
	v.right.Keep(key, struct{}{}, defaultCacheTime, time.Time{})
	return true, nil
}

func (v *verified) key(u *User, password string) [sha256.Size]byte {
	b := append(make([]byte, 0, 256), v.salt[:]...)
	b = append(binary.AppendUvarint(b, uint64(len(u.HashingAlgorithm))), u.HashingAlgorithm...)
	b = append(binary.AppendUvarint(b, uint64(len(u.PasswordHash))), u.PasswordHash...)
	return sha256.Sum256(append(b, password...))
}
