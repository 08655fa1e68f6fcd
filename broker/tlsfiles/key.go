package tlsfiles

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"hash"
)

// pair loads the certificate and its private key. The key may be encrypted.
func (f *Files) pair() (tls.Certificate, error) {
	cert, certErr := ReadText(f.Cert)
	key, err := ReadText(f.Key)
	if err = cmp.Or(certErr, err); err != nil {
		return tls.Certificate{}, err
	}
	if f.Password != "" {
		if key, err = decrypt(key, f.Password); err != nil {
			return tls.Certificate{}, fmt.Errorf("%s: %w", f.Key, err)
		}
	}
	return tls.X509KeyPair(cert, key)
}

// KeyPair is like tls.X509KeyPair, but first decrypts the key if password is not empty.
func KeyPair(cert, key []byte, password string) (_ tls.Certificate, err error) {
	if password != "" {
		if key, err = decrypt(key, password); err != nil {
			return tls.Certificate{}, err
		}
	}
	return tls.X509KeyPair(cert, key)
}

// decrypt decrypts the encrypted key in a PEM file. Other blocks are unchanged.
func decrypt(file []byte, password string) ([]byte, error) {
	var plain []byte
	for {
		var block *pem.Block
		if block, file = pem.Decode(file); block == nil {
			return plain, nil
		}
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY":
			der, err := decryptPKCS8(block.Bytes, password)
			if err != nil {
				return nil, err
			}
			block = &pem.Block{Type: "PRIVATE KEY", Bytes: der}
		//lint:ignore SA1019 keys are still encrypted that way, and the file is the operator's own
		case x509.IsEncryptedPEMBlock(block):
			//lint:ignore SA1019 needed for the same legacy keys
			der, err := x509.DecryptPEMBlock(block, []byte(password))
			if err != nil {
				return nil, err
			}
			block = &pem.Block{Type: block.Type, Bytes: der}
		}
		plain = append(plain, pem.EncodeToMemory(block)...)
	}
}

// The ASN.1 structures of an encrypted PKCS #8 key (RFC 5958, and PBES2 in RFC 8018).
type (
	encryptedKey struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	pbes2 struct{ Derivation, Encryption pkix.AlgorithmIdentifier }
	kdf   struct {
		Salt       []byte
		Iterations int
		KeyBytes   int                      `asn1:"optional"`
		PRF        pkix.AlgorithmIdentifier `asn1:"optional"`
	}
)

var (
	oidPBES2  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidPBKDF2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}

	// prfs maps ASN.1 object identifiers to the hash functions that PBKDF2 can use.
	prfs = map[string]func() hash.Hash{
		"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.9": sha256.New,
		"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
	}
	// ciphers maps object identifiers to OpenSSL's key encryption ciphers.
	ciphers = map[string]struct {
		keyBytes int
		block    func(key []byte) (cipher.Block, error)
	}{
		"2.16.840.1.101.3.4.1.2": {16, aes.NewCipher}, "2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
		"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher}, "1.2.840.113549.3.7": {24, des.NewTripleDESCipher},
	}
)

// maxIterations limits the PBKDF2 iteration count that a key file can specify.
const maxIterations = 10_000_000

var errWrongPassword = errors.New("cannot decrypt the private key; check its password")

func decryptPKCS8(der []byte, password string) ([]byte, error) {
	var key encryptedKey
	var scheme pbes2
	var derivation kdf
	if err := unmarshal(der, &key); err != nil {
		return nil, err
	}
	if err := parameters(key.Algorithm, oidPBES2, &scheme); err != nil {
		return nil, err
	}
	if err := parameters(scheme.Derivation, oidPBKDF2, &derivation); err != nil {
		return nil, err
	}
	var iv []byte
	if err := unmarshal(scheme.Encryption.Parameters.FullBytes, &iv); err != nil {
		return nil, err
	}
	prf, known := prfs[derivation.PRF.Algorithm.String()]
	c, supported := ciphers[scheme.Encryption.Algorithm.String()]
	if !known || !supported || derivation.Iterations < 1 || derivation.Iterations > maxIterations {
		return nil, fmt.Errorf("unsupported encryption of the private key: %v, %v", derivation.PRF.Algorithm, scheme.Encryption.Algorithm)
	}
	secret, err := pbkdf2.Key(prf, password, derivation.Salt, derivation.Iterations, c.keyBytes)
	if err != nil {
		return nil, err
	}
	block, err := c.block(secret)
	if err != nil {
		return nil, err
	}
	return decryptCBC(block, iv, key.Data)
}

// parameters checks that a.Algorithm is the supported algorithm, and decodes a.Parameters into the last argument.
func parameters(a pkix.AlgorithmIdentifier, supported asn1.ObjectIdentifier, to any) error {
	if !a.Algorithm.Equal(supported) {
		return fmt.Errorf("the private key is encrypted with algorithm %v; only %v is supported", a.Algorithm, supported)
	}
	return unmarshal(a.Parameters.FullBytes, to)
}

func unmarshal(der []byte, to any) error {
	if _, err := asn1.Unmarshal(der, to); err != nil {
		return fmt.Errorf("encrypted key: %w", err)
	}
	return nil
}

// decryptCBC decrypts data and removes the padding. A wrong password usually shows up as invalid padding.
func decryptCBC(block cipher.Block, iv, data []byte) ([]byte, error) {
	size := block.BlockSize()
	if len(iv) != size || len(data) == 0 || len(data)%size != 0 {
		return nil, errors.New("the encrypted private key is malformed: its length does not match the cipher")
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	n := int(plain[len(plain)-1])
	if n == 0 || n > size || !bytes.Equal(plain[len(plain)-n:], bytes.Repeat([]byte{byte(n)}, n)) {
		return nil, errWrongPassword
	}
	return plain[:len(plain)-n], nil
}
