// Modules of the management UI's import map. The vendored builds have no type declarations.
declare module "preact";
declare module "preact/hooks";
declare module "htm";
declare module "@preact/signals";
declare module "@preact/signals-core";
declare module "uplot";
