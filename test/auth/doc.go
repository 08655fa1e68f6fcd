// Package auth tests nodes against external authentication backends: an HTTP service, an LDAP directory and an OAuth
// 2.0 identity provider.
package auth
