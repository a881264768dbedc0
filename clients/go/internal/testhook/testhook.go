// Package testhook keeps the methods that consigntest needs out of the reach of other modules.
package testhook

// Token is the first argument of those methods.
type Token struct{ _ struct{} }
