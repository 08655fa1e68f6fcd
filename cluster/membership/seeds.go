package membership

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	seedFilePrefix   = "file:"
	maxSeedFileBytes = 64 << 10
	maxSeedAddrs     = 256 // maximum addresses contacted in one round
)

// validateSeed checks a seed's syntax. It does not check that the host or file exists.
func validateSeed(seed string) error {
	if path, ok := strings.CutPrefix(seed, seedFilePrefix); ok {
		if path == "" {
			return errors.New(`seed "file:" needs a path, such as file:/etc/warren/seeds`)
		}
		return nil // the file may be created later
	}
	if _, _, err := splitSeed(seed, "1"); err != nil {
		return fmt.Errorf("seed %q: %w", seed, err)
	}
	return nil
}

// splitSeed parses host:port or host. An IPv6 address needs brackets only with a port.
func splitSeed(seed, defaultPort string) (host, port string, err error) {
	host, port = strings.Trim(seed, "[]"), defaultPort
	if _, err := netip.ParseAddr(host); err != nil && strings.Contains(seed, ":") {
		if host, port, err = net.SplitHostPort(seed); err != nil {
			return "", "", err
		}
	}
	if host == "" || strings.ContainsAny(host, " \t/@") {
		return "", "", errors.New("expected host:port")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", "", fmt.Errorf("invalid port %q", port)
	}
	return host, port, nil
}

// resolveSeeds looks up the seeds concurrently, and passes each address (ip:port) to found as soon as it is known. It passes at most
// maxSeedAddrs addresses, once each. The calls do not overlap. It returns the errors of the seeds that failed.
func (m *Membership) resolveSeeds(ctx context.Context, seeds []string, found func(addr string)) error {
	var (
		mu      sync.Mutex
		lookups sync.WaitGroup
	)
	seeds, errs := expandSeedFiles(seeds)
	seen := make(map[string]bool)
	for _, seed := range seeds {
		lookups.Go(func() {
			addrs, err := m.resolveSeed(ctx, seed)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, fmt.Errorf("seed %q: %w", seed, err))
			}
			for _, addr := range addrs {
				if !seen[addr] && len(seen) < maxSeedAddrs {
					seen[addr] = true
					found(addr)
				}
			}
		})
	}
	lookups.Wait()
	return errors.Join(errs...)
}

// expandSeedFiles replaces each file with its lines. It returns at most maxSeedAddrs seeds.
func expandSeedFiles(seeds []string) (all []string, errs []error) {
	for _, seed := range seeds {
		path, isFile := strings.CutPrefix(seed, seedFilePrefix)
		if !isFile {
			all = append(all, seed)
			continue
		}
		lines, err := readSeedFile(path)
		all, errs = append(all, lines...), append(errs, err)
	}
	return all[:min(len(all), maxSeedAddrs)], errs
}

func (m *Membership) resolveSeed(ctx context.Context, seed string) ([]string, error) {
	port, portErr := m.cfg.bindPort()
	host, port, err := splitSeed(seed, port)
	if err != nil {
		return nil, errors.Join(err, portErr)
	}
	ips, err := m.cfg.machine().Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	addrs := xslices.Map(ips, func(ip netip.Addr) string { return net.JoinHostPort(ip.String(), port) })
	return addrs, nil
}

// readSeedFile reads one seed per line. A "#" starts a comment.
func readSeedFile(path string) ([]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("seed file: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxSeedFileBytes))
	if err != nil {
		return nil, fmt.Errorf("seed file %s: %w", path, err)
	}
	var seeds []string
	lines := bufio.NewScanner(bytes.NewReader(tlsfiles.DecodeText(text)))
	for lines.Scan() {
		line, _, _ := strings.Cut(lines.Text(), "#")
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, seedFilePrefix) {
			seeds = append(seeds, line)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("seed file %s: %w", path, err)
	}
	return seeds, nil
}
