package buildinfo

// archiveCommit is the commit of a `git archive` export: .gitattributes gives this file the export-subst attribute. In a checkout and in a
// Go module zip, the placeholder stays as it is.
const archiveCommit = "$Format:%H$"
