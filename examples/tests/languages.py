"""The shops of all languages."""

from shop_go import GO
from shop_java import JAVA
from shop_node import NODE
from shop_python import PYTHON

LANGUAGES = [PYTHON, NODE, JAVA, GO]
