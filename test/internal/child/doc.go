// Package child keeps the child processes of a test from outliving it.
package child
