package ctl

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/cmd/ctl/internal/objectfile"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/s3"
)

const (
	endpointFlag, endpointVariable     = "object-store-endpoint", "WARREN_OBJECT_STORE_ENDPOINT"
	instanceFlag, instanceVariable     = "object-store-instance-credentials", "WARREN_OBJECT_STORE_INSTANCE_CREDENTIALS"
	addressingFlag, addressingVariable = "object-store-addressing", "WARREN_OBJECT_STORE_ADDRESSING"
	encryptionFlag, encryptionVariable = "object-store-encryption", "WARREN_OBJECT_STORE_ENCRYPTION"
	kmsKeyFlag, kmsKeyVariable         = "object-store-kms-key-id", "WARREN_OBJECT_STORE_KMS_KEY_ID"

	partFlag = "object-store-part-mib"
	// S3 rejects smaller parts. A part must fit in memory, and the node waits only some minutes while one is sent.
	minPartMiB, maxPartMiB = 5, 1024
)

const objectHelp = "A path such as s3://bucket/key names an object in an S3-compatible store. It is streamed, without a local copy. " +
	"This tool connects to the store itself, with the credentials and the region from the usual AWS variables and files."

// storeOptions holds the flags for reaching the object store of a backup.
type storeOptions struct {
	endpoint            string
	instanceCredentials bool
	addressing          string
	encryption, kmsKey  string
	partMiB             int
}

func (o *storeOptions) flags(f *pflag.FlagSet) {
	f.StringVar(&o.endpoint, endpointFlag, "", "address of the store for an s3:// URL, such as https://host:9000 "+
		"(env "+endpointVariable+", AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL; default: the AWS profile's endpoint_url, or Amazon S3)")
	f.BoolVar(&o.instanceCredentials, instanceFlag, false, "without other credentials for an s3:// URL, use the EC2 instance's role (env "+instanceVariable+")")
	f.StringVar(&o.addressing, addressingFlag, "", "where requests for an s3:// URL name the bucket: virtual (in the host name), path or auto "+
		"(env "+addressingVariable+"; default: the AWS profile's addressing_style, or auto)")
}

// uploadFlags adds the flags that matter only for writing an object.
func (o *storeOptions) uploadFlags(f *pflag.FlagSet) {
	f.StringVar(&o.encryption, encryptionFlag, "", "server-side encryption for an s3:// URL: AES256, aws:kms or aws:kms:dsse "+
		"(env "+encryptionVariable+"; default: the bucket's)")
	f.StringVar(&o.kmsKey, kmsKeyFlag, "", "ID or ARN of the KMS key for the encryption aws:kms or aws:kms:dsse (env "+kmsKeyVariable+")")
	f.IntVar(&o.partMiB, partFlag, 0, fmt.Sprintf("upload to an s3:// URL in up to 10,000 equal parts of this size, from %d to %d MiB "+
		"(default: 16 MiB, and 256 MiB after the first 78 GiB)", minPartMiB, maxPartMiB))
}

// config combines the flags with the environment variables, which a node reads as well.
func (o *storeOptions) config(c *call, bucket string) (s3.Config, error) {
	value := func(flag, given, variable string) string {
		if c.changed(flag) {
			return given
		}
		return os.Getenv(variable)
	}
	cfg := s3.Config{
		URL: "s3://" + bucket, Endpoint: value(endpointFlag, o.endpoint, endpointVariable), InstanceCredentials: o.instanceCredentials,
		Addressing: value(addressingFlag, o.addressing, addressingVariable), PartBytes: o.partMiB << 20,
		Encryption: s3.Encryption{Algorithm: value(encryptionFlag, o.encryption, encryptionVariable), KMSKeyID: value(kmsKeyFlag, o.kmsKey, kmsKeyVariable)},
	}
	if c.changed(partFlag) && (o.partMiB < minPartMiB || o.partMiB > maxPartMiB) {
		return cfg, misuse(fmt.Sprintf("--%s must be from %d to %d.", partFlag, minPartMiB, maxPartMiB))
	}
	if !c.changed(instanceFlag) {
		switch os.Getenv(instanceVariable) {
		case "true", "on":
			cfg.InstanceCredentials = true
		case "false", "off", "":
		default:
			return cfg, misuse(instanceVariable + " must be true or false.")
		}
	}
	return cfg, nil
}

// backupObject is the location of a backup in an object store.
type backupObject struct {
	store    *s3.Store
	url, key string
}

// locate returns the object that a path names, or nil if the path is not an s3:// URL. It does not use the network.
func (o *storeOptions) locate(c *call, path string) (*backupObject, error) {
	if !strings.HasPrefix(strings.ToLower(path), "s3://") {
		for _, flag := range []string{endpointFlag, instanceFlag, addressingFlag, encryptionFlag, kmsKeyFlag, partFlag} {
			if c.changed(flag) {
				return nil, misuse("--" + flag + " applies only to an s3:// URL.")
			}
		}
		return nil, nil
	}
	location, err := s3.ParseURL(path)
	if err != nil {
		return nil, misuse(err.Error())
	}
	if location.Prefix == "" || strings.HasSuffix(path, "/") {
		return nil, misuse("the URL must end with the name of the backup, as in s3://bucket/nightly.backup.")
	}
	cfg, err := o.config(c, location.Bucket)
	if err != nil {
		return nil, err
	}
	store, err := s3.Open(cfg)
	if err != nil {
		return nil, misuse(err.Error())
	}
	return &backupObject{store: store, url: path, key: location.Prefix}, nil
}

// open returns a reader of the backup.
func (o *backupObject) open(c *call) (*objectfile.Reader, error) {
	r, err := objectfile.Open(c.ctx, o.store, o.key)
	return r, o.failure(c, "read", err)
}

// check reports the problems that a dry run can find without writing.
func (o *backupObject) check(c *call, force bool) error {
	return o.failure(c, "write to", objectfile.Check(c.ctx, o.store, o.key, force))
}

// save streams a backup from the node to the object. It checks the store first, because the request pauses the cluster's clients.
func (o *backupObject) save(c *call, request string, force bool) (*backup.Summary, error) {
	w, err := objectfile.Create(c.ctx, o.store, o.key, force)
	if err != nil {
		return nil, o.failure(c, "write to", err)
	}
	defer func() {
		if err := w.Discard(); err != nil {
			c.out.warn(err.Error() + "; abort it with the store's tools, or with a lifecycle rule")
		}
	}()
	c.out.banner("Writing a backup to %q ...", o.url)
	s, err := downloadBackup(c, request, w)
	if err != nil {
		return nil, err
	}
	// If the response to the last request is lost, its repetition fails although the backup is stored.
	if err := w.Commit(); err != nil && !o.holds(c, s) {
		return nil, o.failure(c, "write to", err)
	}
	return s, nil
}

// holds reports whether the object is known to be the given backup.
func (o *backupObject) holds(c *call, s *backup.Summary) bool {
	object, err := o.open(c)
	if err != nil || object.Size() != s.Bytes {
		return false
	}
	defer object.Close()
	r, err := backup.NewReader(object)
	return err == nil && r.Header().ID == s.Header.ID
}

// failure describes an error of reading or writing the object. It returns nil for nil.
func (o *backupObject) failure(c *call, verb string, err error) error {
	switch {
	case err == nil:
		return nil
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	case errors.Is(err, s3.ErrExists):
		return &failure{code: exitData, text: fmt.Sprintf("Could not write to %s: %v", o.url, errFileExists)}
	}
	f := storeFailure(err)
	if f == nil {
		f = &failure{code: exitUnavailable, text: err.Error()}
	}
	f.text = fmt.Sprintf("Could not %s %s: %s", verb, o.url, f.text)
	return f
}

// storeFailure describes the object store's error in err's chain. It returns nil if there is none.
func storeFailure(err error) *failure {
	if errors.Is(err, objectfile.ErrChanged) {
		return &failure{code: exitData, text: objectfile.ErrChanged.Error()}
	}
	e, ok := errors.AsType[*objectstore.Error](err)
	if !ok {
		return nil
	}
	f := &failure{code: exitUnavailable, text: e.Cause.Text()}
	if e.Detail != "" {
		f.text += " (" + e.Detail + ")"
	}
	if errors.Is(err, s3.ErrPartsRemain) {
		f.text += "; " + s3.ErrPartsRemain.Error()
	}
	switch e.Cause {
	case objectstore.NotFound, objectstore.NoBucket:
		f.code = exitData
	case objectstore.Denied:
		f.code = exitNoPerm
	}
	return f
}
