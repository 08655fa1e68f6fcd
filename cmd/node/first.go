package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/provision"
	"github.com/warrenmq/warren/internal/defaults"
	"github.com/warrenmq/warren/internal/xslices"
)

// First describes the default user and virtual host. They are created only once, by the node that forms the cluster.
type First struct {
	User, Password         string   // default: "guest"
	Tags                   []string // nil: administrator
	VHost                  string   // default: "/"
	QueueType              string   // default queue type
	Configure, Write, Read string   // default: ".*"
	// KeepEmpty disables the defaults for Password, Configure, Write and Read. An empty value then stays empty and grants no access.
	KeepEmpty bool
}

// first sets the initial users and definitions of a new cluster. As in RabbitMQ, the default user and virtual host are not created if the
// node is configured to import definitions.
func (n *Node) first(c *meta.Config) {
	f := n.cfg.First
	if n.cfg.Definitions != nil {
		c.Users = []auth.User{}
		c.Definitions = []topology.Command{topology.DeleteVHost{Name: topology.DefaultVHost}}
		return
	}
	add := func(u provision.User) {
		c.Users, c.Permissions = append(c.Users, u.Account(n.cfg.Auth.Passwords.Hashing)), append(c.Permissions, u.Permission)
	}
	permission := auth.Permission{User: f.User, VHost: f.VHost, Configure: f.Configure, Write: f.Write, Read: f.Read}
	add(provision.User{Permission: permission, Password: f.Password, Tags: f.Tags})
	vhost := f.vhost()
	if f.VHost == topology.DefaultVHost {
		c.Definitions = []topology.Command{topology.UpdateVHost{VHost: vhost}}
	} else {
		// Delete "/" first, so that the new virtual host can be created even with vhost_max = 1.
		c.Definitions = []topology.Command{topology.DeleteVHost{Name: topology.DefaultVHost}, topology.DeclareVHost{VHost: vhost}}
	}
	given := n.cfg.NewVHosts.commands(f.VHost)
	c.Definitions = append(c.Definitions, given...)
	for _, u := range n.cfg.NewVHosts.users(f.VHost) {
		if u.Permission.User != f.User {
			add(u)
		}
	}
	made := management.Provisioned{Definitions: append([]topology.Command{topology.DeclareVHost{VHost: vhost}}, given...), Users: c.Users, Permissions: c.Permissions}
	c.Began = func() { n.management.Configured(made) }
}

func (f First) vhost() topology.VHost {
	return topology.VHost{Name: f.VHost, Description: "Default virtual host", DefaultQueueType: f.QueueType}
}

func (f First) withDefaults() First {
	for _, field := range []struct {
		to    *string
		value string
		keep  bool
	}{
		{&f.User, "guest", false}, {&f.VHost, topology.DefaultVHost, false}, {&f.Password, "guest", f.KeepEmpty},
		{&f.Configure, ".*", f.KeepEmpty}, {&f.Write, ".*", f.KeepEmpty}, {&f.Read, ".*", f.KeepEmpty},
	} {
		if *field.to == "" && !field.keep {
			*field.to = field.value
		}
	}
	defaults.Set(&f.Tags, []string{"administrator"})
	return f
}

// Definitions is a definitions file in RabbitMQ's export format.
type Definitions struct {
	Name string // used in logs and errors
	Text []byte
}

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

func provisionFiles(files []Definitions) []provision.File {
	return xslices.Map(files, func(f Definitions) provision.File { return provision.File(f) })
}
