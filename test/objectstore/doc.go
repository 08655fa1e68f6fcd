// Package objectstore checks that the fake object store and the S3 client, with a real server, keep the same contract.
package objectstore
