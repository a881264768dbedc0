<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>com.example</groupId>
  <artifactId>spring-shop</artifactId>
  <version>1.0</version>
  <packaging>pom</packaging>
  <modules>
    <module>orders</module>
    <module>points</module>
  </modules>
</project>
