/**
 * Endpoints that put the package into the situations of clients/conformance/test_spring.py, so that all its tests share
 * one JVM. They are no part of the recipes.
 */
package shop.checks;
