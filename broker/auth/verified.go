package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"time"
)

// verified checks the passwords of stored users, and keeps for a while that one was right. It holds no
// passwords, and what it keeps is about one stored hash: a changed password counts at once.
type verified struct {
	salt  [32]byte
	right Memory[[sha256.Size]byte, struct{}]

	// One PBKDF2 is reckoned at a time: whoever guesses gets one processor at most. Logins wait by their
	// user's name first, so that guesses at one password hold up few others.
	hashing turn
	byName  [64]turn
	names   maphash.Seed
}

// turn is held by one at a time, in the order of their coming.
type turn chan struct{}

func (t turn) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: timed out waiting for other password checks to finish: %w", ErrUnavailable, ctx.Err())
	}
}

func (t turn) end() { <-t }

func newVerified() *verified {
	v := &verified{hashing: make(turn, 1), names: maphash.MakeSeed()}
	for i := range v.byName {
		v.byName[i] = make(turn, 1)
	}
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
		for _, t := range []turn{v.byName[maphash.String(v.names, u.Name)%uint64(len(v.byName))], v.hashing} {
			if err := t.take(ctx); err != nil {
				return false, err
			}
			defer t.end()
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
