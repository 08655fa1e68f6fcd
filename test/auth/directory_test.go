//go:build system

package auth

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/ldap"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/ports"
)

const (
	people  = "ou=people,dc=example,dc=com"
	groups  = "ou=groups,dc=example,dc=com"
	entries = `dn: dc=example,dc=com
objectClass: domain
dc: example

dn: ou=people,dc=example,dc=com
objectClass: organizationalUnit
ou: people

dn: ou=groups,dc=example,dc=com
objectClass: organizationalUnit
ou: groups

dn: cn=anna,ou=people,dc=example,dc=com
objectClass: inetOrgPerson
cn: anna
sn: Anna
uid: a.anna
mail: anna@example.com
title: chief
description: ^sales-
description: ^orders-
userPassword: geheim

dn: cn=broken,ou=people,dc=example,dc=com
objectClass: inetOrgPerson
cn: broken
sn: Broken
uid: broken
userPassword: another

dn: cn=users,ou=groups,dc=example,dc=com
objectClass: groupOfNames
cn: users
member: cn=anna,ou=people,dc=example,dc=com

dn: cn=monitoring,ou=groups,dc=example,dc=com
objectClass: groupOfNames
cn: monitoring
member: cn=users,ou=groups,dc=example,dc=com

dn: cn=alias,dc=example,dc=com
objectClass: alias
objectClass: extensibleObject
cn: alias
aliasedObjectName: cn=users,ou=groups,dc=example,dc=com

dn: cn=sales,ou=groups,dc=example,dc=com
objectClass: groupOfUniqueNames
cn: sales
description: parent
uniqueMember: cn=bert,ou=people,dc=example,dc=com

dn: ou=team,cn=sales,ou=groups,dc=example,dc=com
objectClass: organizationalUnit
ou: team
description: child

dn: cn=bert,ou=people,dc=example,dc=com
objectClass: inetOrgPerson
cn: bert
sn: Bär
mail:
userPassword: geheim

dn: cn=carl,ou=people,dc=example,dc=com
objectClass: inetOrgPerson
cn: carl
sn: Carl
userPassword: geheim

dn: cn=root,ou=people,dc=example,dc=com
objectClass: inetOrgPerson
cn: root
sn: Root
userPassword: geheim
`
)

// directory is an OpenLDAP server with the entries above.
type directory struct {
	port, tlsPort int
	ca            string // CA file for verifying the server's localhost certificate
}

func startDirectory(t *testing.T) directory {
	t.Helper()
	dir := t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}
	tlstest.NewCA(t).Write(t, files, "localhost", time.Now())
	settings, ldif := filepath.Join(dir, "slapd.conf"), filepath.Join(dir, "entries.ldif")
	for file, text := range map[string]string{ldif: entries, settings: fmt.Sprintf(`include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
pidfile %s
TLSCertificateFile %s
TLSCertificateKeyFile %s
database mdb
suffix "dc=example,dc=com"
rootdn "cn=admin,dc=example,dc=com"
rootpw admin
directory %s
`, filepath.Join(dir, "pid"), files.Cert, files.Key, dir)} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("/usr/sbin/slapadd", "-f", settings, "-l", ldif).CombinedOutput(); err != nil {
		t.Fatalf("slapadd: %v\n%s", err, out)
	}
	d := directory{ca: files.CA}
	var urls []string
	for scheme, port := range map[string]*int{"ldap": &d.port, "ldaps": &d.tlsPort} {
		addr, err := ports.Address()
		if err != nil {
			t.Fatal(err)
		}
		*port = int(netip.MustParseAddrPort(addr).Port())
		urls = append(urls, scheme+"://"+addr)
	}
	if out, err := exec.Command("/usr/sbin/slapd", "-f", settings, "-h", strings.Join(urls, " ")).CombinedOutput(); err != nil { // returns once slapd has daemonized
		t.Fatalf("slapd: %v\n%s", err, out)
	}
	written, err := os.ReadFile(filepath.Join(dir, "pid"))
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(written)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Error(err)
		}
	})
	for _, port := range []int{d.port, d.tlsPort} {
		awaitListener(t, fmt.Sprint("127.0.0.1:", port))
	}
	return d
}

// awaitListener waits until address accepts connections.
func awaitListener(t *testing.T, address string) {
	t.Helper()
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for end := time.Now().Add(3 * time.Minute); ; <-look.C {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// silent starts a server and returns its address. The server accepts connections but never responds.
func silent(t *testing.T, port int) string {
	t.Helper()
	const address = "127.0.0.98"
	l, err := net.Listen("tcp", fmt.Sprint(address, ":", port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return address
}

func TestB12LDAPUserLookup(t *testing.T) {
	t.Parallel()
	d := startDirectory(t)
	secure, err := tlsfiles.Client{CA: d.ca}.Config()
	if err != nil {
		t.Fatal(err)
	}
	admin := ldap.Login{DN: "cn=admin,dc=example,dc=com", Password: "admin"}
	lookUp := func(c *ldap.Config) { c.LookupAttribute, c.LookupBase = "mail", people }
	anna := auth.Credentials{User: "anna", Password: "geheim"}
	for _, tt := range []struct {
		name   string
		change func(*ldap.Config)
		who    auth.Credentials
		want   string // the user's tags, or the reason for the refusal
	}{
		{"by its name", nil, anna, "[monitoring]"},
		{"with a wrong password", nil, auth.Credentials{User: "anna", Password: "falsch"}, `LDAP server rejected the user name or password: LDAP Result Code 49 "Invalid Credentials"`},
		{"without a password", nil, auth.Credentials{User: "anna"}, "user 'anna' - unauthenticated bind not allowed"},
		{"without a name", nil, auth.Credentials{Password: "geheim"}, "requires a user name"},
		{"with a tag that nobody can tell of", func(c *ldap.Config) { c.Tags = `[{administrator, {for, []}}, {management, {constant, true}}]` }, anna, "[management]"},
		{"with a wrong password for the queries", func(c *ldap.Config) { c.Tags, c.AskAs = "", ldap.Login{DN: admin.DN, Password: "falsch"} }, anna, "Invalid Credentials"},
		{"with tags, if only the bind name can bind", func(c *ldap.Config) {
			c.UserDN, c.BindName, c.Tags = "", c.UserDN, `[{management, {exists, "`+groups+`"}}]`
		}, anna, "[management]"},
		{"over TLS", func(c *ldap.Config) { c.Port, c.OverTLS = d.tlsPort, true }, anna, "[monitoring]"},
		{"after StartTLS", func(c *ldap.Config) { c.StartTLS = true }, anna, "[monitoring]"},
		{"at a server with another's certificate", func(c *ldap.Config) { c.Port, c.OverTLS, c.ServerName = d.tlsPort, true, "elsewhere" }, anna, "certificate is valid for localhost, not elsewhere"},
		{"after StartTLS at such a server", func(c *ldap.Config) { c.StartTLS, c.ServerName = true, "elsewhere" }, anna, "certificate is valid for localhost, not elsewhere"},
		{"at the second server", func(c *ldap.Config) { c.Servers = []string{"127.0.0.99", "localhost"} }, anna, "[monitoring]"},
		{"at the second server, as the first says nothing", func(c *ldap.Config) { c.Servers, c.Timeout = []string{silent(t, d.port), "localhost"}, 30*time.Second }, anna, "[monitoring]"},
		{"at no server", func(c *ldap.Config) { c.Servers = []string{"127.0.0.99"} }, anna, "connection refused"},
		{"by somebody who looks it up", func(c *ldap.Config) { lookUp(c); c.UserDN, c.LookupAs = "${username}@example.com", admin }, anna, "[monitoring]"},
		{"by itself", func(c *ldap.Config) {
			lookUp(c)
			c.UserDN, c.BindName = "${username}@example.com", "cn=${username},"+people
		}, anna, "[monitoring]"},
		{"not at all", func(c *ldap.Config) { lookUp(c); c.LookupAs, c.UserDN = admin, "" }, anna, "LDAP server rejected the user name or password"},
		{"by a certificate", func(c *ldap.Config) { c.AskAs = admin }, auth.Credentials{User: "anna", Proven: true}, "[monitoring]"},
		{"by a certificate, with nobody to ask", nil, auth.Credentials{User: "anna", Proven: true}, "without a password; set auth_ldap.other_bind to something other than as_user"},
		{"in no group", nil, auth.Credentials{User: "broken", Password: "another"}, "[]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cfg := ldap.Config{Servers: []string{"localhost"}, Port: d.port, TLS: secure, UserDN: "cn=${username}," + people, GroupBase: groups, Connections: 1, Timeout: 3 * time.Minute,
				Tags: fmt.Sprintf(`[{administrator, {constant, false}}, {monitoring, {in_group_nested, "cn=monitoring,%s"}}]`, groups)}
			if tt.change != nil {
				tt.change(&cfg)
			}
			b, err := ldap.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			if account, err := b.Authenticate(t.Context(), tt.who); err != nil {
				got = err.Error()
			} else {
				got = fmt.Sprint(account.Rights.Tags())
			}
			if !strings.Contains(got, tt.want) {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}
