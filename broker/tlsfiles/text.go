package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"os"
	"unicode/utf16"
)

// DecodeText converts a text file, such as a certificate, key or password, to UTF-8 and removes byte order marks (BOMs). Windows editors
// add a BOM, and output redirection in Windows PowerShell writes UTF-16 with a BOM. A concatenated file, such as a certificate chain, can
// also have BOMs at the start of later lines.
func DecodeText(file []byte) []byte {
	const mark = '\ufeff'
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(file) == 0 || len(file)%2 != 0 || order.Uint16(file) != mark {
			continue
		}
		units := make([]uint16, len(file)/2)
		for i := range units {
			units[i] = order.Uint16(file[2*i:])
		}
		file = []byte(string(utf16.Decode(units)))
	}
	return bytes.ReplaceAll(bytes.TrimPrefix(file, []byte(string(mark))), []byte("\n"+string(mark)), []byte("\n"))
}

// ReadText reads a text file, converts it to UTF-8 and removes byte order marks.
func ReadText(path string) ([]byte, error) {
	file, err := os.ReadFile(path)
	return DecodeText(file), err
}

// LoadKeyPair is like tls.LoadX509KeyPair, but accepts any encoding supported by DecodeText.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	return (&Files{Cert: certFile, Key: keyFile}).pair()
}
