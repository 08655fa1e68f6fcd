package certs

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"time"
)

// listFileBytesMax is enough for about a million revoked certificates.
const listFileBytesMax = 32 << 20

// listNames matches the files that must be revocation lists, including OpenSSL's hash names. Other files count if their content is a list,
// because the directory may also hold certificates.
var listNames = regexp.MustCompile(`(?i)\.(crl|r\d+)$|crl\.(pem|der)$`)

// directories holds the revocation lists of some directories.
type directories struct {
	byFile map[string]listFile
	all    []*list // by file name
}

type listFile struct {
	digest [sha256.Size]byte
	lists  []*list
}

// readDirectories keeps the previous lists of each file that fails, and takes all others. One bad file therefore neither undoes a
// revocation nor holds up a new one.
func readDirectories(dirs []string, previous map[string]listFile) (_ *directories, errs error) {
	d := &directories{byFile: make(map[string]listFile)}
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
	for _, path := range slices.Sorted(maps.Keys(d.byFile)) {
		d.all = append(d.all, d.byFile[path].lists...)
	}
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
	if file.lists, err = parseLists(path, text); err != nil && (expected || bytes.Contains(text, []byte(pemListHeader))) {
		return previous, fmt.Errorf("%s is not a revocation list in PEM or DER format: %w", path, err)
	}
	return file, nil
}

// Items implements Contents. Of each series, it has the complete list that lasts longest, and a delta list if that is the last one.
func (d directories) Items(Files) (items []Item) {
	for _, l := range d.all {
		if !l.unusable && !l.NextUpdate.IsZero() && !d.inSeries(l, func(other *list) bool {
			outlasts := other.NextUpdate.After(l.NextUpdate) || (other.NextUpdate.Equal(l.NextUpdate) && other.file < l.file)
			return (l.base == nil && other.base == nil && outlasts) || (l.base != nil && other.follows(l))
		}) {
			items = append(items, Item{Kind: RevocationList, File: l.file, Subject: l.Issuer.String(), NotBefore: l.ThisUpdate, NotAfter: l.NextUpdate})
		}
	}
	return items
}

// inSeries reports whether a usable list of the series of l matches.
func (d *directories) inSeries(l *list, matches func(*list) bool) bool {
	return slices.ContainsFunc(d.all, func(other *list) bool { return other.series == l.series && !other.unusable && matches(other) })
}

// continued reports whether l has a later list that matches, is valid now and has the same signer. A CA can sign lists ahead of time.
func (d *directories) continued(l *list, matches func(*list) bool) bool {
	return d.inSeries(l, func(later *list) bool {
		return later.follows(l) && matches(later) && !later.expired() && !time.Now().Before(later.ThisUpdate) && later.checkSigner(l.signer.Load()) == nil
	})
}

// releases reports whether the hold that the verified list l has on a serial number has ended. Of the delta lists, only the last counts.
// In an indirect list, the entry could be another CA's.
func (d *directories) releases(l *list, serial string) bool {
	return d.continued(l, func(later *list) bool {
		replaces := later.base == nil || later.reaches(l.base)
		return replaces || (later.reaches(l.Number) && later.serials[serial] == released && !later.scope.Indirect &&
			!d.inSeries(later, func(last *list) bool { return last.follows(later) }))
	})
}
