package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/warrenmq/warren/cmd/node/internal/provision"
)

// CheckDefinitions returns an error if any file is not a JSON object. It does not check the entries.
func CheckDefinitions(files []Definitions) error {
	decoded, err := provision.Decode(provisionFiles(files))
	for _, f := range decoded {
		if len(f.Text) > 0 && !bytes.HasPrefix(bytes.TrimSpace(f.Text), []byte("{")) {
			return fmt.Errorf("definitions: %s: not a JSON object; use a file written by export_definitions", f.Name)
		}
	}
	return err
}

// MayHaveImported reports whether files that CheckDefinitions rejects may have been imported into dataDir by Warren 0.1.0, which
// accepted invalid Unicode. If so, the node may start anyway, because it does not import unchanged files again.
func MayHaveImported(dataDir string, files []Definitions) bool {
	if _, err := os.Stat(filepath.Join(dataDir, "node.json")); err != nil {
		return false
	}
	return !slices.ContainsFunc(files, func(f Definitions) bool {
		text := bytes.TrimPrefix(f.Text, []byte("\ufeff"))
		return len(text) > 0 && json.Unmarshal(text, new(struct{})) != nil
	})
}

func provisionFiles(files []Definitions) (list []provision.File) {
	for _, f := range files {
		list = append(list, provision.File(f))
	}
	return list
}
