package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
)

// First describes the default user and virtual host. They are created only once, by the node that forms the cluster.
type First struct {
	User, Password         string   // default: "guest"
	Tags                   []string // nil: administrator
	VHost                  string   // default: "/"
	QueueType              string   // default queue type
	Configure, Write, Read string   // default: ".*"
	// KeepEmpty makes an empty Password, Configure, Write or Read grant nothing instead of selecting the default.
	KeepEmpty bool
}

// first sets the initial users and definitions of a new cluster. As in RabbitMQ, a cluster that imports definitions
// starts without users and virtual hosts.
func (n *Node) first(c *meta.Config) error {
	f := n.cfg.First
	if n.cfg.Definitions != nil {
		c.Users = []auth.User{}
		c.Definitions = []topology.Command{topology.DeleteVHost{Name: topology.DefaultVHost}}
		return nil
	}
	c.Users = []auth.User{newUser(f.User, f.Password, n.cfg.Auth.Passwords.Hashing, f.Tags)}
	c.Permissions = []auth.Permission{{User: f.User, VHost: f.VHost, Configure: f.Configure, Write: f.Write, Read: f.Read}}
	vhost := f.vhost()
	if f.VHost == topology.DefaultVHost {
		c.Definitions = []topology.Command{topology.UpdateVHost{VHost: vhost}}
	} else {
		c.Definitions = []topology.Command{topology.DeleteVHost{Name: topology.DefaultVHost}, topology.DeclareVHost{VHost: vhost}} // in this order for vhost_max = 1
	}
	given := n.cfg.NewVHosts.commands(f.VHost)
	c.Definitions = append(c.Definitions, given...)
	for _, u := range n.cfg.NewVHosts.Users {
		if u.Permission.User == f.User || !fits(u.VHosts, f.VHost) {
			continue
		}
		user := newUser(u.Permission.User, u.Password, n.cfg.Auth.Passwords.Hashing, u.Tags)
		u.Permission.VHost = f.VHost
		c.Users, c.Permissions = append(c.Users, user), append(c.Permissions, u.Permission)
	}
	made := management.Made{Definitions: append([]topology.Command{topology.DeclareVHost{VHost: vhost}}, given...), Users: c.Users, Permissions: c.Permissions}
	c.Began = func() { n.management.Configured(made) }
	return nil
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
	if f.Tags == nil {
		f.Tags = []string{"administrator"}
	}
	return f
}

// Definitions is a definitions file in RabbitMQ's export format.
type Definitions struct {
	Name string // used in logs and errors
	Text []byte
}

const (
	// importWait is how long a node of a new cluster waits for the meta leader to import the definitions. All nodes
	// start with the same files.
	importWait = 15 * time.Second
	// importLook is the polling interval during that wait.
	importLook = 100 * time.Millisecond
)

// importDefinitions imports the configured files, unless the cluster has already imported them. An error stops the
// node; importFiles decides which failures are errors.
func (n *Node) importDefinitions(ctx context.Context) error {
	if n.cfg.Definitions == nil {
		return nil
	}
	files, err := n.cfg.Definitions(ctx)
	if err != nil {
		return fmt.Errorf("definitions: %w", err)
	}
	h := sha256.New()
	for _, f := range files {
		fmt.Fprintln(h, len(f.Text))
		h.Write(f.Text)
	}
	digest := hex.EncodeToString(h.Sum(nil))
	n.leaveImport(ctx)
	if n.meta.Imported() == digest {
		n.logger.Info("definitions import skipped; the cluster has already imported these definitions", "files", len(files))
		return nil
	}
	if files, err = decodeDefinitions(files); err != nil {
		return err
	}
	if err := n.ensureVHost(ctx, files); err != nil {
		return err
	}
	again := n.meta.Imported() != "" // an interrupted first import is repeated in full
	err = importFiles(n.logger, files, func(f Definitions) error { return n.management.ImportFrom(ctx, f.Name, f.Text, again) })
	if err != nil {
		return err
	}
	return n.meta.SetImported(ctx, digest)
}

// ensureVHost creates the default virtual host if neither the cluster nor the definitions have a virtual host. RabbitMQ
// would refuse such definitions, or have no virtual host that clients can use.
func (n *Node) ensureVHost(ctx context.Context, files []Definitions) error {
	for _, f := range files {
		var brings struct {
			VHosts []json.RawMessage `json:"vhosts"`
		}
		if err := json.Unmarshal(f.Text, &brings); err == nil && len(brings.VHosts) > 0 { // the import reports a malformed file
			return nil
		}
	}
	has := false
	n.meta.View(func(t *topology.Topology) { has = len(t.VHosts()) > 0 })
	if has {
		return nil
	}
	first := topology.DeclareVHost{VHost: n.cfg.First.vhost()}
	if _, err := (newVHosts{n.definitions, n}).Apply(ctx, first); err != nil {
		return fmt.Errorf("create the default virtual host: %w", err)
	}
	n.management.Configured(management.Made{Definitions: []topology.Command{first}})
	return nil
}

// leaveImport waits while the cluster has imported nothing and another node leads.
func (n *Node) leaveImport(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, importWait)
	defer cancel()
	look := time.NewTicker(importLook)
	defer look.Stop()
	for n.meta.Imported() == "" && n.meta.Status().Leader != n.self.Node {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
	}
}
