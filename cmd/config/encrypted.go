package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/encrypted"
	"github.com/warrenmq/warren/internal/xslices"
)

// decoderKeys is the key prefix of the decryption settings. RabbitMQ has them only in advanced.config.
const decoderKeys = "config_entry_decoder."

// decoder returns the settings for decrypting values.
func (s *Settings) decoder() []Setting {
	k := &s.key
	return []Setting{
		{Keys: decoderKeys + "passphrase", Flag: "config-entry-decoder-passphrase", Secret: true, Value: text(&k.Passphrase),
			Meaning: "Passphrase that decrypts configuration values with the prefix \"encrypted:\"."},
		{Keys: decoderKeys + "cipher", Flag: "config-entry-decoder-cipher", Default: encrypted.DefaultCipher, Value: nameOf(&k.Cipher, encrypted.Ciphers()),
			Meaning: "Cipher of encrypted configuration values: " + strings.Join(encrypted.Ciphers(), ", ") + "."},
		{Keys: decoderKeys + "hash", Flag: "config-entry-decoder-hash", Default: encrypted.DefaultHash, Value: nameOf(&k.Hash, encrypted.Hashes()),
			Meaning: "Hash function that derives the decryption key from the passphrase: " + strings.Join(encrypted.Hashes(), ", ") + "."},
		{Keys: decoderKeys + "iterations", Flag: "config-entry-decoder-iterations",
			Default: strconv.Itoa(encrypted.DefaultIterations), Value: number(&k.Iterations, 0),
			Meaning: "Number of PBKDF2 iterations that derive the decryption key from the passphrase."},
	}
}

// nameOf parses a value that must be one of the given names. Use it if there are too many names to list in a flag's help.
func nameOf(to *string, names []string) *value[string] {
	choices := xslices.Map(names, func(name string) choice[string] { return choice[string]{name, name} })
	v := oneOf(to, choices...)
	v.kind = "name"
	return v
}

// rows splits the settings table into the decryption settings and the rest. The decryption settings must be loaded first.
func (s *Settings) rows() (decoder, rest table) {
	for _, row := range s.table {
		if strings.HasPrefix(row.Key(), decoderKeys) {
			decoder = append(decoder, row)
		} else {
			rest = append(rest, row)
		}
	}
	return decoder, rest
}

// decrypt returns the lines with their values decrypted. It omits and reports any line that cannot be decrypted. Values of keys that Warren
// ignores stay encrypted, so they need no passphrase.
func (s *Settings) decrypt(lines []conf.Setting) (readable []conf.Setting, err error) {
	for _, line := range lines {
		if strings.HasPrefix(line.Value, encrypted.Prefix) && s.conceal(line.Key) {
			term, why := s.decryptLine(line)
			if why != nil {
				err = errors.Join(err, fmt.Errorf("%s: %s cannot be decrypted: %w", line.Place(), line.Key, why))
				continue
			}
			line.Value = term.Text
		}
		readable = append(readable, line)
	}
	return readable, err
}

func (s *Settings) decryptLine(line conf.Setting) (encrypted.Term, error) {
	switch {
	case strings.HasPrefix(line.Key, decoderKeys):
		return encrypted.Term{}, errors.New("the decryption settings themselves must not be encrypted")
	case s.key.Passphrase == "":
		return encrypted.Term{}, errors.New("no passphrase is set; set WARREN_CONFIG_ENTRY_DECODER_PASSPHRASE_FILE to a file that contains the passphrase")
	}
	return s.key.Decrypt(line.Value)
}

// conceal marks the settings that use the given key as encrypted, so that their values are never shown. It reports whether there are any.
func (s *Settings) conceal(key string) (some bool) {
	for _, row := range s.table {
		if row.reads(key) {
			row.encrypted, some = true, true
		}
	}
	return some
}
