// Package dashboards tests dashboards and alert rules against a live cluster. It covers Warren's own files under deploy/, and RabbitMQ's
// selectors as listed in testdata.
//
// It is a separate module so that the product does not depend on the Prometheus parser.
package dashboards
