package encrypted

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"fmt"
	"hash"
	"maps"
	"slices"
)

// Key holds the parameters of RabbitMQ's config_entry_decoder. These parameters are not stored in the encrypted value.
type Key struct {
	Passphrase string
	Cipher     string // one of Ciphers
	Hash       string // one of Hashes
	Iterations int
}

// The defaults of RabbitMQ 3.10 and 4.2.
const (
	DefaultCipher     = "aes_128_cbc"
	DefaultHash       = "sha256"
	DefaultIterations = 1
)

var ciphers = map[string]struct {
	block    func(key []byte) (cipher.Block, error)
	keyBytes int
	counter  bool
}{
	"aes_128_cbc": {aes.NewCipher, 16, false}, "aes_192_cbc": {aes.NewCipher, 24, false}, "aes_256_cbc": {aes.NewCipher, 32, false},
	"aes_128_ctr": {aes.NewCipher, 16, true}, "aes_192_ctr": {aes.NewCipher, 24, true}, "aes_256_ctr": {aes.NewCipher, 32, true},
	"des_ede3_cbc": {des.NewTripleDESCipher, 24, false},
}

var hashes = map[string]func() hash.Hash{
	"sha": sha1.New, "sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384, "sha512": sha512.New,
	"sha3_224": func() hash.Hash { return sha3.New224() }, "sha3_256": func() hash.Hash { return sha3.New256() },
	"sha3_384": func() hash.Hash { return sha3.New384() }, "sha3_512": func() hash.Hash { return sha3.New512() },
}

// Ciphers returns the Erlang names of the supported ciphers.
func Ciphers() []string { return slices.Sorted(maps.Keys(ciphers)) }

// Hashes returns the Erlang names of the supported hashes.
func Hashes() []string { return slices.Sorted(maps.Keys(hashes)) }

// Validate checks that k's parameters are usable for deriving an encryption key.
func (k Key) Validate() error {
	switch {
	case ciphers[k.Cipher].block == nil:
		return fmt.Errorf("the cipher %q is not supported", k.Cipher)
	case hashes[k.Hash] == nil:
		return fmt.Errorf("the hash %q is not supported", k.Hash)
	case k.Iterations < 1:
		return fmt.Errorf("the iteration count is %d; use at least 1", k.Iterations)
	}
	return nil
}

// keyed is a cipher with its key. Each encrypted value has its own salt, and therefore its own key.
type keyed struct {
	cipher.Block
	counter bool // true for CTR mode, false for CBC mode
}

// unitBytes returns the block size for padding. RabbitMQ pads the plaintext even if the cipher mode needs no padding.
func (c keyed) unitBytes() int {
	if c.counter {
		return 1
	}
	return c.BlockSize()
}

func (k Key) derive(salt []byte) (keyed, error) {
	if err := k.Validate(); err != nil {
		return keyed{}, err
	}
	c := ciphers[k.Cipher]
	key, err := pbkdf2.Key(hashes[k.Hash], k.Passphrase, salt, k.Iterations, c.keyBytes)
	if err != nil {
		return keyed{}, fmt.Errorf("derive a key: %w", err)
	}
	block, err := c.block(key)
	return keyed{block, c.counter}, err
}
