"""The variants of all languages."""

import variants_go
import variants_java
import variants_node
import variants_python

VARIANTS = [
    *variants_python.VARIANTS,
    *variants_node.VARIANTS,
    *variants_java.VARIANTS,
    *variants_go.VARIANTS,
]
