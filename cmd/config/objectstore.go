package config

import "time"

// objectStore returns the settings for the store of tiered streams. The node validates the URLs, because an error from a flag's value
// would repeat any credentials in it.
func (s *Settings) objectStore() []Setting {
	o := &s.Node.ObjectStore
	return []Setting{
		{Flag: "object-store", Value: text(&o.URL),
			Meaning: "Bucket and prefix for the older segments of tiered streams, as s3://bucket/prefix. Use the same value on all nodes (default: no object store). " +
				"Credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, from a web identity token, " +
				"from the access keys of an AWS profile, or from the container credentials service, in that order. " +
				"AWS_REGION or the profile sets the region."},
		{Flag: "object-store-endpoint", Value: text(&o.Endpoint),
			Meaning: "Address of an S3-compatible object store, such as https://s3.example.com:9000 (default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the AWS profile's endpoint_url, or else Amazon S3). " +
				"For a private certificate authority, set AWS_CA_BUNDLE to its PEM file."},
		{Flag: "object-store-instance-credentials", Default: "false", Value: boolean(&o.InstanceCredentials),
			Meaning: "Ask the EC2 instance metadata service for the object store's credentials, if there are no others."},
		{Flag: "object-store-addressing", Value: text(&o.Addressing),
			Meaning: "Where requests to the object store name the bucket: virtual for the host name, path for the path, or auto to use the host name only at Amazon, Google and Alibaba " +
				"(default: the AWS profile's addressing_style, or else auto)."},
		{Flag: "object-store-encryption", Value: text(&o.Encryption),
			Meaning: "Server-side encryption that uploads to the object store ask for: AES256, aws:kms or aws:kms:dsse (default: no encryption header, so the bucket's default applies)."},
		{Flag: "object-store-kms-key-id", Value: text(&o.KMSKeyID),
			Meaning: "ID or ARN of the KMS key for an object_store_encryption of aws:kms or aws:kms:dsse (default: the object store's own key)."},
		{Flag: "object-store-scrub-rate", Default: "1MiB", Value: rate(&o.ScrubRate),
			Meaning: "Average bytes per second that this node reads from the object store to check its objects for corruption. 0 disables those checks."},
		{Flag: "object-store-scrub-interval", Default: "7d", Value: orNever(&o.ScrubInterval, time.Second),
			Meaning: "Time from the start of one check of all objects for corruption to the start of the next. Each check downloads every object once. 0 disables those checks."},
	}
}
