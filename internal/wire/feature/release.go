package feature

// Release is the one name that this version's SDKs and workers need. A balancer announces it if it is of this release or
// a later one, and no older balancer shares its store.
const Release = "0.12"

// TooOld follows the name of a balancer that does not announce Release.
const TooOld = "is older than " + Release + ", or shares its store with one that is: upgrade the balancers first"
