package ctl

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/encrypted"
)

// encryptionCommands returns the commands that encrypt and decrypt configuration values.
func encryptionCommands() []*command {
	const arguments = " value passphrase [--cipher <cipher>] [--hash <hash>] [--iterations <iterations>]"
	const asked = "Omitted arguments are read from standard input, one per line."
	var key encrypted.Key
	flags := func(f *pflag.FlagSet) {
		f.StringVar(&key.Cipher, "cipher", encrypted.DefaultCipher, "cipher to use; list_ciphers shows the choices")
		f.StringVar(&key.Hash, "hash", encrypted.DefaultHash, "hash function to use; list_hashes shows the choices")
		f.IntVar(&key.Iterations, "iterations", encrypted.DefaultIterations, "number of hash iterations used to derive the key from the passphrase")
	}
	return []*command{
		{
			use: "encrypt_conf_value" + arguments, maxArgs: 2, section: configuration, tools: inCtl, offline: true, flags: flags,
			short: "Encrypts a value for warren.conf or rabbitmq.conf",
			long:  "Give the value as plain text, or in RabbitMQ's Erlang syntax: `\"text\"` or `<<\"text\">>`. " + asked,
			run:   func(c *call, args []string) error { return c.encryptValue(args, key) },
		},
		{
			use: "decrypt_conf_value" + arguments, minArgs: 1, maxArgs: 2, section: configuration, tools: inCtl, offline: true, flags: flags,
			short: "Decrypts a value from warren.conf or rabbitmq.conf",
			long:  "If you omit the passphrase, it is read from standard input.",
			run:   func(c *call, args []string) error { return c.decryptValue(args, key) },
		},
		{
			use: "list_ciphers", section: configuration, tools: inBoth, offline: true, short: "Lists the ciphers supported for encrypted configuration values",
			run: func(c *call, _ []string) error { return c.listSupported("ciphers", encrypted.Ciphers()) },
		},
		{
			use: "list_hashes", section: configuration, tools: inBoth, offline: true, short: "Lists the hash functions supported for encrypted configuration values",
			run: func(c *call, _ []string) error { return c.listSupported("hash algorithms", encrypted.Hashes()) },
		},
	}
}

func (c *call) listSupported(what string, names []string) error {
	c.banner("Listing supported %s ...", what)
	return c.printResult("["+strings.Join(names, ",")+"]", names)
}

func (c *call) encryptValue(args []string, key encrypted.Key) error {
	given, err := c.valueAndPassphrase(args, &key)
	if err != nil {
		return err
	}
	c.banner("Encrypting value to be used in rabbitmq.conf...")
	value, err := key.Encrypt(given)
	if err != nil {
		return fmt.Errorf("encrypt the value: %w", err)
	}
	return c.printResult(value, value)
}

func (c *call) decryptValue(args []string, key encrypted.Key) error {
	given, err := c.valueAndPassphrase(args, &key)
	if err != nil {
		return err
	}
	c.banner("Decrypting a rabbitmq.conf string value...")
	plain, err := key.Decrypt(given.Text)
	if err != nil {
		return &failure{code: exitUnavailable, text: "Failed to decrypt the value: " + err.Error()}
	}
	return c.printResult(plain.Literal(), plain.Text)
}

// valueAndPassphrase returns the value argument, and stores the passphrase in key.
func (c *call) valueAndPassphrase(args []string, key *encrypted.Key) (value encrypted.Term, err error) {
	if err := key.Validate(); err != nil {
		return value, badArgument("Bad argument: " + err.Error())
	}
	for _, what := range []string{"Value", "Passphrase"}[len(args):] {
		line, err := c.firstLine(what)
		if err != nil {
			return value, err
		}
		args = append(args, line)
	}
	key.Passphrase = args[1]
	if key.Passphrase == "" { // a node treats an empty passphrase as unset, so it could not decrypt the value
		return value, badArgument("Bad argument: the passphrase is empty")
	}
	if value, err = encrypted.ParseTerm(args[0]); err != nil {
		return value, badArgument("Bad argument: " + err.Error())
	}
	return value, nil
}
