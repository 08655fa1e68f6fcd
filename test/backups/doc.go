// Package backups tests backups to and restores from a real object store, SeaweedFS.
package backups
