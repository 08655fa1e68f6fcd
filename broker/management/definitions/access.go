package definitions

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/audit"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/internal/broker/optional/grants"
)

// user imports a user together with the user's limits. If either is invalid, neither is imported.
func (i *importer) user(ctx context.Context, e entry) error {
	name, err := e.Strings("name")
	if err != nil {
		return err
	}
	if name[0] == "" {
		return spec.Invalid("name must not be empty")
	}
	i.normalizeUser(e.Object)
	u, reason, detail := spec.User(name[0], e.Object, i.cfg.Passwords)
	if reason != "" {
		return spec.Invalid(i.userRemedy(name[0], e.Object, reason, detail))
	}
	old, known := i.cfg.Users.User(u.Name)
	g, err := spec.UserGrants(u.Name, known, e.Object, i.hasVHost)
	if err != nil || i.keeps(known) {
		return err
	}
	i.warn(e, spec.TagWarnings(u.Tags)...)
	algorithm := cmp.Or(u.HashingAlgorithm, auth.SHA256)
	if size, salted := saltedHashBytes[algorithm]; salted && len(u.PasswordHash) > 0 && len(u.PasswordHash) != size {
		i.warn(e, fmt.Sprintf("no password matches this hash: it has %d bytes, but %s needs %d; set a password with change_password",
			len(u.PasswordHash), algorithm, size))
	}
	if !known || !sameUser(&old, &u, e.Object) {
		if err := i.cfg.Users.PutUser(ctx, u); err != nil {
			return err
		}
		i.cfg.Audit(audit.PutEvent("user", known), audit.UserAttrs(&u)...)
	}
	i.mu.Lock()
	i.inline = append(i.inline, g.Permissions...)
	i.mu.Unlock()
	if limits, changed := g.MergeLimits(i.cfg.Users.UserLimits(u.Name)); changed {
		if err := i.cfg.Users.SetUserLimits(ctx, u.Name, limits); err != nil {
			return err
		}
		i.cfg.Audit("user.limits.set", "user", u.Name, "limits", limits)
	}
	return nil
}

// saltedHashBytes maps each algorithm to the size of its password hash, including the 4-byte salt.
var saltedHashBytes = map[string]int{auth.MD5: 4 + md5.Size, auth.SHA256: 4 + sha256.Size, auth.SHA512: 4 + sha512.Size}

// normalizeUser converts a user entry from any definitions file format to the format of PUT /api/users.
func (i *importer) normalizeUser(f spec.Object) {
	f["limits"] = asLimits(f["limits"])
	switch hash := f["password_hash"].(type) {
	case nil:
		delete(f, "password_hash")
	case string:
		f["password_hash"] = strings.Join(strings.Fields(hash), "")
	}
	if f["password_hash"] == "" && !slices.Contains([]string{auth.SHA256, auth.SHA512, auth.MD5, auth.PBKDF2}, f.String("hashing_algorithm")) {
		delete(f, "hashing_algorithm") // irrelevant without a password
	}
	if f["hashing_algorithm"] == nil || f["hashing_algorithm"] == "undefined" {
		f["hashing_algorithm"] = i.file.defaultHashing()
	}
}

// userRemedy appends a suggested fix to RabbitMQ's terse error texts for users.
func (i *importer) userRemedy(name string, f spec.Object, reason, detail string) string {
	causedBy := func(field string) bool { // each of these fields may be empty
		changed := maps.Clone(f)
		changed[field] = ""
		_, after, _ := spec.User(name, changed, i.cfg.Passwords)
		return after != reason
	}
	_, hasPassword := f["password"]
	switch {
	case detail != "":
		return reason + ": " + detail
	case f["tags"] == nil && causedBy("tags"):
		return reason + `: add "tags": []`
	case !hasPassword && causedBy("password_hash"): // do not repeat RabbitMQ's text: it quotes the value, which may be a plaintext password
		return `not_base64: password_hash must be Base64; use "password" for a plain password`
	case causedBy("hashing_algorithm"):
		return reason + `; replace password_hash with "password", or create the user with add_user and remove it from the file`
	default:
		return reason
	}
}

// sameUser reports whether a file's user entry equals the stored user. A plain password is checked against the stored hash.
func sameUser(old, u *auth.User, f spec.Object) bool {
	if !slices.Equal(old.Tags, u.Tags) || cmp.Or(old.HashingAlgorithm, auth.SHA256) != cmp.Or(u.HashingAlgorithm, auth.SHA256) {
		return false
	}
	if password, plain := f["password"].(string); plain {
		return old.CheckPassword(password)
	}
	return bytes.Equal(old.PasswordHash, u.PasswordHash)
}

// permissionEntries returns the file's top-level permissions and the permissions nested in user entries. A top-level permission overrides a
// nested permission for the same user and vhost.
func (i *importer) permissionEntries() []entry {
	entries := i.entries("permissions")
	listed := make(map[[2]string]bool, len(entries))
	for _, e := range entries {
		listed[[2]string{e.String("user"), e.String("vhost")}] = true
	}
	for _, p := range i.inline {
		if !listed[[2]string{p.User, p.VHost}] {
			f := spec.Object{"user": p.User, "vhost": p.VHost, "configure": p.Configure, "write": p.Write, "read": p.Read}
			entries = append(entries, entry{f, "permissions", -1})
		}
	}
	return entries
}

// grantee returns the user and the vhost of a permission or a topic permission.
func (i *importer) grantee(e entry) (user, vhost string, err error) {
	name, err := e.Strings("user")
	if err != nil {
		return "", "", err
	}
	user = name[0]
	if i.hasFailed(objectID{kind: "users", name: user}) { // refuse the permission, or it could go to an unrelated existing user with the same name as the failed entry
		return "", "", spec.Invalid("the user was not imported")
	}
	if _, known := i.cfg.Users.User(user); !known {
		return "", "", spec.Invalid("the user does not exist; add it to the file, or create it and import again")
	}
	vhost, err = i.requireVHost(e)
	return user, vhost, err
}

// checkRestrictions refuses a permission if a related limit, operator policy or topic permission failed to import. Without that
// restriction, the permission would grant more access than the file intends.
func (i *importer) checkRestrictions(user, vhost string) error {
	const topics = "topic_permissions"
	// If a failed topic permission lacks its user or vhost, assume that it was meant to restrict every user or vhost.
	if i.hasFailed(objectID{topics, vhost, user}, objectID{topics, "", user}, objectID{topics, vhost, ""}, objectID{topics, "", ""}) {
		return spec.Invalid("withheld, because a topic permission of this user was not imported")
	}
	if i.hasFailed(objectID{kind: "limits", vhost: vhost}, objectID{kind: "limits"}) {
		return spec.Invalid("withheld, because a limit or an operator policy of the virtual host was not imported")
	}
	return nil
}

func (i *importer) permission(ctx context.Context, e entry) error {
	user, vhost, err := i.grantee(e)
	if err != nil {
		return err
	}
	rules, err := e.Patterns("configure", "write", "read")
	if err != nil {
		return err
	}
	p := auth.Permission{User: user, VHost: vhost, Configure: rules[0], Write: rules[1], Read: rules[2]}
	if old, exists := grants.Of(i.cfg.Users).Permission(user, vhost); (exists && old == p) || i.keeps(exists) {
		return nil
	}
	if err := i.checkRestrictions(user, vhost); err != nil {
		return err
	}
	if err := i.cfg.Users.SetPermission(ctx, p); err != nil {
		return err
	}
	i.cfg.Audit("permission.created", audit.PermissionAttrs(&p)...)
	return nil
}

func (i *importer) topicPermission(ctx context.Context, e entry) error {
	user, vhost, err := i.grantee(e)
	if err != nil {
		return err
	}
	exchange, err := e.Strings("exchange")
	if err != nil {
		return err
	}
	rules, err := e.Patterns("write", "read")
	if err != nil {
		return err
	}
	p := auth.TopicPermission{User: user, VHost: vhost, Exchange: exchange[0], Write: rules[0], Read: rules[1]}
	if old, exists := grants.Of(i.cfg.Users).TopicPermission(user, vhost, p.Exchange); (exists && old == p) || i.keeps(exists) {
		return nil
	}
	if err := i.cfg.Users.SetTopicPermission(ctx, p); err != nil {
		return err
	}
	i.cfg.Audit("topic.permission.created", audit.TopicPermissionAttrs(&p)...)
	return nil
}
