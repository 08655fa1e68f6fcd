package config

import (
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth/ldap"
)

// ldapTimeoutMax replaces an infinite LDAP timeout, so that a hung LDAP server cannot block a declare or a publish forever.
const ldapTimeoutMax = time.Minute

// ldapBackend returns the settings of the ldap backend.
func (s *Settings) ldapBackend() []Setting {
	l, files := &s.Node.Auth.LDAP, &s.Node.Auth.LDAPTLS
	rows := []Setting{
		{Keys: "auth_ldap.servers.$ auth_ldap.servers", Flag: "auth-ldap-servers", Read: items, Value: wordsOrNone(&l.Servers),
			Meaning: "Host names or IP addresses of the LDAP servers, comma separated. They are tried in order until one is reachable."},
		{Keys: "auth_ldap.port", Flag: "auth-ldap-port", Default: "389", Value: number(&l.Port, 0),
			Meaning: "Port of the LDAP servers. LDAP over TLS usually uses 636."},
		{Keys: "auth_ldap.use_ssl", Flag: "auth-ldap-tls", Default: "false", Value: boolean(&l.OverTLS), Meaning: "Connect to the LDAP servers over TLS (LDAPS)."},
		{Keys: "auth_ldap.use_starttls", Flag: "auth-ldap-starttls", Default: "false",
			Value: boolean(&l.StartTLS), Meaning: "Upgrade LDAP connections to TLS with StartTLS."},
		{Keys: "auth_ldap.timeout", Flag: "auth-ldap-timeout", Default: "15s", Value: bounded(&l.Timeout),
			Meaning: "Time limit for an LDAP request, including the time to connect. The client is refused if the request times out. " +
				"A number without a unit is in milliseconds, and infinity means 1 minute."},
		{Keys: "auth_ldap.connection_pool_size", Flag: "auth-ldap-connections", Default: "64", Value: number(&l.Connections, 0),
			Meaning: "Maximum number of concurrent LDAP connections. Each connection is closed after its request."},
		{Keys: "auth_ldap.user_dn_pattern", Flag: "auth-ldap-user-dn", Default: "${username}", Value: text(&l.UserDN),
			Meaning: "Pattern that turns a username into a distinguished name (DN), such as cn=${username},ou=People,dc=example,dc=com. " +
				"For a username of the form DOMAIN\\user, the pattern can also use ${ad_domain} and ${ad_user}."},
		{Keys: "auth_ldap.user_bind_pattern", Flag: "auth-ldap-bind-name", Value: text(&l.BindName),
			Meaning: "Pattern for the name that a user binds with, if that name differs from the DN, such as ${username}@example.com."},
		{Keys: "auth_ldap.dn_lookup_attribute", Flag: "auth-ldap-lookup-attribute", Value: orNothing(&l.LookupAttribute),
			Meaning: "LDAP attribute used to look up a user's DN, such as userPrincipalName. " +
				"The lookup finds the entry in which this attribute equals the result of auth_ldap.user_dn_pattern."},
		{Keys: "auth_ldap.dn_lookup_base", Flag: "auth-ldap-lookup-base", Value: orNothing(&l.LookupBase), Meaning: "Base DN for user lookups."},
		{Keys: "auth_ldap.group_lookup_base", Flag: "auth-ldap-group-base", Value: orNothing(&l.GroupBase),
			Meaning: "Base DN for the nested group searches of in_group_nested queries (default: the value of auth_ldap.dn_lookup_base)."},
	}
	rows = append(rows, login("auth_ldap.dn_lookup_bind", "auth-ldap-lookup", "user lookups", &l.LookupAs)...)
	for _, row := range login("auth_ldap.other_bind", "auth-ldap-query", "authorization queries", &l.AskAs) {
		row.OldFlag = strings.Replace(row.Flag, "-query-", "-ask-", 1)
		rows = append(rows, row)
	}
	return append(rows,
		Setting{Keys: "auth_ldap.queries.vhost_access", Flag: "auth-ldap-vhost", Default: "{constant, true}", Value: query(&l.VHost, ldap.CheckQuery),
			Meaning: "LDAP query that authorizes access to a virtual host, in RabbitMQ's query syntax, " +
				"such as {in_group, \"cn=${vhost},ou=groups,dc=example,dc=com\"}."},
		Setting{Keys: "auth_ldap.queries.resource_access", Flag: "auth-ldap-resource", Default: "{constant, true}", Value: query(&l.Resource, ldap.CheckQuery),
			Meaning: "LDAP query that authorizes access to an exchange or queue. " +
				"It can use ${name}, ${resource} and ${permission}. A connection caches granted access for 30 seconds."},
		Setting{Keys: "auth_ldap.queries.topic_access", Flag: "auth-ldap-topic", Default: "{constant, true}", Value: query(&l.Topic, ldap.CheckQuery),
			Meaning: "LDAP query that authorizes a routing key on a topic exchange. It can use ${routing_key}."},
		Setting{Keys: "auth_ldap.queries.tags", Flag: "auth-ldap-tags", Default: "[]", Value: query(&l.Tags, ldap.CheckTags),
			Meaning: "LDAP queries that assign user tags, such as [{administrator, {in_group, \"cn=admins,ou=groups,dc=example,dc=com\"}}]."},
		Setting{Keys: "auth_ldap.log", Flag: "auth-ldap-log", Default: "false", Value: oneOf(&l.Verbose,
			choice[bool]{"false", false}, choice[bool]{"true", true}, choice[bool]{"network", true}, choice[bool]{"network_unsafe", true}),
			Meaning: "Log every LDAP access decision. When false, decisions are logged only at the debug level. Passwords are never logged."},
		Setting{Keys: "auth_ldap.ssl_options.cacertfile", Flag: "auth-ldap-ca", Value: text(&files.CA),
			Meaning: "PEM file with the CA certificates that verify the LDAP servers (default: the system's CA certificates)."},
		Setting{Keys: "auth_ldap.ssl_options.verify", Flag: "auth-ldap-verify", Default: "verify_peer", Value: unverified(&files.Unverified),
			Meaning: "Whether to verify the certificates of the LDAP servers: verify_peer or verify_none."},
		Setting{Keys: "auth_ldap.ssl_options.sni", Flag: "auth-ldap-server-name", Value: orNothing(&l.ServerName),
			Meaning: "Host name expected in the certificates of the LDAP servers (default: the name in auth_ldap.servers)."},
		Setting{Keys: "auth_ldap.ssl_options.certfile", Flag: "auth-ldap-cert", Value: text(&files.Cert),
			Meaning: "PEM file with the client certificate presented to the LDAP servers."},
		Setting{Keys: "auth_ldap.ssl_options.keyfile", Flag: "auth-ldap-key", Value: text(&files.Key),
			Meaning: "PEM file with the private key of the LDAP client certificate."},
		Setting{Keys: "auth_ldap.ssl_options.password", Flag: "auth-ldap-key-password", Secret: true, Value: text(&files.Password),
			Meaning: "Password of the private key in auth_ldap.ssl_options.keyfile, if the key is encrypted."},
	)
}

// login returns the settings for one set of LDAP bind credentials. purpose describes the use of the credentials.
func login(key, flag, purpose string, to *ldap.Login) []Setting {
	return []Setting{
		{Keys: key, Flag: flag + "-as", Default: "as_user", Value: oneOf(&to.Anonymous, choice[bool]{"as_user", false}, choice[bool]{"anon", true}),
			Meaning: "Identity that binds to LDAP for " + purpose +
				": as_user (the user who is logging in) or anon (anonymous). To use a service account instead, set " + key + ".user_dn and " + key + ".password."},
		{Keys: key + ".user_dn", Flag: flag + "-dn", Value: text(&to.DN), Meaning: "DN of the service account for LDAP " + purpose + "."},
		{Keys: key + ".password", Flag: flag + "-password", Secret: true, Value: text(&to.Password),
			Meaning: "Password of the service account for LDAP " + purpose + "."},
	}
}

// bounded parses an LDAP timeout in milliseconds, and replaces "infinity" with ldapTimeoutMax.
func bounded(to *time.Duration) *value[time.Duration] {
	return duration(to, time.Millisecond).withWord(infinity, ldapTimeoutMax)
}

// orNothing parses a string, and treats "none" as empty.
func orNothing(to *string) *value[string] { return text(to).withWord("none", "") }

// query parses and validates an LDAP query.
func query(to *string, check func(string) error) *value[string] {
	return parsed(to, "query", func(s string) (string, error) { return s, check(s) })
}
