package config

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node"
)

// Check returns an error if a loaded setting would prevent the server from starting. Both `warren server` and `warren config check` call
// it. It does not check for busy ports or inspect the data directory's contents. It neither downloads definitions nor validates their
// entries.
func (s *Settings) Check() error {
	s.dropUnusableTuning()
	syslog := s.log.Syslog
	s.warnOfTransientLimit()
	for _, warning := range datadir.CheckFileSystems(s.Node.DataDir) {
		s.warn("%s", warning)
	}
	errs := []error{s.checkSecurity(), s.Node.Check(), s.completeSyslog(&syslog), s.checkDefinitions()}
	s.warnOfCertificates(syslog.TLSFiles)
	// Check the data directory only if a setting names it. The built-in default is a relative path, and the server may have a different
	// working directory.
	if s.data.setting != "" || s.data.fallback != "" {
		if err := writableDir(s.Node.DataDir); err != nil {
			errs = append(errs, fmt.Errorf("data directory %s cannot be created or written: %w", s.Node.DataDir, err))
		}
	}
	if name := s.log.File.Name; name != "" {
		if err := writableFile(name); err != nil {
			err = fmt.Errorf("log file %s cannot be created or written: %w", name, err)
			if i := slices.IndexFunc(s.erlang.tuning, func(t *tuning) bool { return advanced.Like("log.file log.dir", t.by.Key) }); i >= 0 {
				err = fmt.Errorf("%s: %s: %w", s.erlang.tuning[i].by.Place(), s.erlang.tuning[i].by.Name, err)
			}
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// origins returns the source of each setting, keyed by flag name.
func (s *Settings) origins() map[string]node.Origin {
	origins := make(map[string]node.Origin)
	for _, row := range s.table {
		switch row.source {
		case "default":
			origins[row.Flag] = node.Origin{Name: strings.ReplaceAll(row.Key(), "$", "default"), Default: true}
		case row.setAs:
			origins[row.Flag] = node.Origin{Name: row.setAs}
		default:
			origins[row.Flag] = node.Origin{Name: row.setAs, Place: row.source}
		}
	}
	return origins
}

// warnOfInvalidPermissions warns about permission patterns that do not compile. It only warns, because earlier releases accepted such
// patterns, and an error would keep an upgraded node from starting.
func (s *Settings) warnOfInvalidPermissions() {
	check := func(setting, expression string) {
		if _, err := pattern.Compile(expression); err != nil {
			s.warn("%s: %q is not a valid regular expression (%v), so it grants no access; correct the pattern", setting, s.unlessEncrypted(expression), err)
		}
	}
	first, origins := &s.Node.First, s.origins()
	check(origins["default-configure"].Prefix(), first.Configure)
	check(origins["default-write"].Prefix(), first.Write)
	check(origins["default-read"].Prefix(), first.Read)
	for _, user := range s.Node.NewVHosts.Users {
		p := user.Permission
		check("default_users."+p.User+".configure", p.Configure)
		check("default_users."+p.User+".write", p.Write)
		check("default_users."+p.User+".read", p.Read)
	}
}

// warnOfTransientLimit warns if transient messages may use more memory than the node has.
func (s *Settings) warnOfTransientLimit() {
	machine := alarm.NewMachine()
	machine.Total = s.Node.MemoryTotal
	if _, total, err := machine.Memory(); err == nil && s.Node.TransientBytes > total {
		s.warn("%s: %d MiB is more than the node's memory (%d MiB), so the memory alarm can block publishers before messages are moved to disk; "+
			"lower the value or remove the setting", s.origins()["transient-bytes"].Prefix(), s.Node.TransientBytes>>20, total>>20)
	}
}

func (s *Settings) checkDefinitions() error {
	switch {
	case s.definitions == "":
		return nil
	case isURL(s.definitions):
		if u, err := url.Parse(s.definitions); err != nil || u.Host == "" { // err is not reported, because it could contain a password
			return errors.New("definitions: invalid URL; use the form https://host/path")
		}
		if _, err := s.definitionsTLS.Config(); err != nil {
			return fmt.Errorf("definitions: %w", err)
		}
		return nil
	}
	files, ignored, err := localDefinitions(s.definitions, s.definitionsFrom)
	if err != nil {
		return fmt.Errorf("definitions: %w", err)
	}
	for _, reason := range ignored {
		s.warn("a file in the definitions directory is not imported; fix it or move it elsewhere: %v", reason)
	}
	if err = node.CheckDefinitions(files); err != nil && node.MayHaveImported(s.Node.DataDir, files) {
		s.warn("%v; the node starts only if its cluster has already imported these exact definitions", err)
		return nil
	}
	return err
}

// nameMax is the longest file name on the supported file systems.
const nameMax = 255

// writableDir checks that a directory is writable. If the directory does not exist, it must be possible to create it.
func writableDir(dir string) error {
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && filepath.Dir(dir) != dir:
		if target, err := os.Readlink(dir); err == nil {
			return fmt.Errorf("%s is a link to %s, which does not exist", dir, target)
		}
		return creatable(dir)
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory", dir)
	}
	if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	return nil
}

func writableFile(name string) error {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return creatable(name)
	case err != nil:
		return err
	case info.IsDir():
		return errors.New("it is a directory")
	}
	return unix.Access(name, unix.W_OK)
}

// creatable checks that a file or directory can be created, along with any missing parent directories.
func creatable(name string) error {
	if len(filepath.Base(name)) > nameMax {
		return unix.ENAMETOOLONG
	}
	parent := filepath.Dir(name)
	if err := writableDir(parent); err != nil {
		return err
	}
	probe, err := os.CreateTemp(parent, ".warren-check") // create a real file, because permission bits can be misleading, for example in /proc
	if err == nil {
		return errors.Join(probe.Close(), os.Remove(probe.Name()))
	}
	if _, missing := os.Stat(parent); missing != nil { // a missing parent is fine, because writableDir has checked that it can be created
		return nil
	}
	return fmt.Errorf("%s: %w", parent, errors.Unwrap(err))
}
