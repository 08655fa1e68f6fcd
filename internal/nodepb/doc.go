// Package nodepb contains the generated code of the gRPC services between nodes that are not part of the public Go API, and can therefore
// gain methods. Their .proto files are in the directory proto.
package nodepb
