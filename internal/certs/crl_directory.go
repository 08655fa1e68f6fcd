package certs

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// listFileBytesMax is enough for about a million revoked certificates.
const listFileBytesMax = 32 << 20

// listNames matches the files that must be revocation lists, including OpenSSL's hash names. Other files count if their content is a list,
// because the directory may also hold certificates.
var listNames = regexp.MustCompile(`(?i)\.(crl|r\d+)$|crl\.(pem|der)$`)

// directories holds the revocation lists of some directories.
type directories struct {
	byFile   map[string]listFile
	byIssuer map[string][]*list
	items    []Item
}

type listFile struct {
	digest [sha256.Size]byte
	lists  []*list
}

func issuerKey(name pkix.Name) string { return strings.ToLower(name.String()) }

// readDirectories keeps the previous lists of each file that fails, and takes all others. One bad file therefore neither undoes a
// revocation nor holds up a new one.
func readDirectories(dirs []string, previous map[string]listFile) (_ *directories, errs error) {
	d := &directories{byFile: make(map[string]listFile), byIssuer: make(map[string][]*list)}
	for _, dir := range dirs {
		paths, err := filesIn(dir)
		if err != nil {
			errs = errors.Join(errs, err)
			for path, file := range previous {
				if filepath.Dir(path) == filepath.Clean(dir) {
					d.byFile[path] = file
				}
			}
		}
		for _, path := range paths {
			file, err := readListFile(path, previous[path])
			d.byFile[path], errs = file, errors.Join(errs, err)
		}
	}
	d.index()
	return d, errs
}

func readListFile(path string, previous listFile) (listFile, error) {
	expected := len(previous.lists) > 0 || listNames.MatchString(path)
	text, err := ReadFile(path, listFileBytesMax)
	if err != nil {
		if !expected && (errors.Is(err, errNoContent) || errors.Is(err, fs.ErrNotExist)) {
			err = nil
		}
		return previous, err
	}
	file := listFile{digest: sha256.Sum256(text)}
	if file.digest == previous.digest {
		return previous, nil
	}
	if file.lists, err = parseLists(text); err != nil && (expected || bytes.Contains(text, []byte(pemListHeader))) {
		return previous, fmt.Errorf("%s is not a revocation list in PEM or DER format: %w", path, err)
	}
	return file, nil
}

// index fills in byIssuer and items. Of the lists that replace each other, only the one that lasts longest becomes an item.
func (d *directories) index() {
	positions := make(map[[3]string]int)
	for _, path := range slices.Sorted(maps.Keys(d.byFile)) {
		for _, l := range d.byFile[path].lists {
			issuer := issuerKey(l.Issuer)
			d.byIssuer[issuer] = append(d.byIssuer[issuer], l)
			if l.partial || l.NextUpdate.IsZero() {
				continue
			}
			item := Item{Kind: RevocationList, File: path, Subject: l.Issuer.String(), NotBefore: l.ThisUpdate, NotAfter: l.NextUpdate}
			key := [3]string{issuer, string(l.AuthorityKeyId), l.scopeID}
			if i, found := positions[key]; !found {
				positions[key], d.items = len(d.items), append(d.items, item)
			} else if item.NotAfter.After(d.items[i].NotAfter) {
				d.items[i] = item
			}
		}
	}
}

// Items implements Contents.
func (d directories) Items(Files) []Item { return d.items }
