package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// SeedsFile holds the last known addresses of the other nodes. A node uses it if no seeds are configured. The file has the seed file format
// of the membership package. Each line ends with the node's name as a comment.
const SeedsFile = "last.seeds"

// Seed is a line of the SeedsFile.
type Seed struct {
	Address string `json:"address"`
	Node    string `json:"node"` // "": unknown
}

// Seeds reads the SeedsFile, which may be missing.
func (d *Dir) Seeds() (seeds []Seed, err error) {
	b, err := os.ReadFile(filepath.Join(d.path, SeedsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.Lines(string(b)) {
		address, node, _ := strings.Cut(line, "#")
		if address = strings.TrimSpace(address); address != "" {
			seeds = append(seeds, Seed{address, strings.TrimSpace(node)})
		}
	}
	return seeds, err
}

// SaveSeeds replaces the SeedsFile.
func (d *Dir) SaveSeeds(seeds []Seed) error {
	var b []byte
	for _, s := range seeds {
		b = fmt.Appendf(b, "%s # %s\n", s.Address, s.Node)
	}
	return replaceFile(filepath.Join(d.path, SeedsFile), b)
}

// UpdateSeeds merges the other members' current addresses into the saved seeds. The map others is keyed by node name, and holds "" for an
// unknown address. A saved host name is kept alongside the member's IP address, because the host name may stay valid longer.
func UpdateSeeds(saved []Seed, others map[string]string) (seeds []Seed) {
	for _, s := range saved {
		address, member := others[s.Node]
		_, err := netip.ParseAddrPort(s.Address)
		useful := err != nil || address == "" // keep the seed if it is a host name or no newer address is known
		if (member && useful) || (s.Node == "" && len(others) > 0) {
			seeds = append(seeds, s)
		}
	}
	for node, address := range others {
		if address != "" {
			seeds = append(seeds, Seed{address, node})
		}
	}
	slices.SortFunc(seeds, func(a, b Seed) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Address, b.Address)) })
	return seeds
}
