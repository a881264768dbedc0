<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 https://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>consign</groupId>
  <artifactId>consign-java</artifactId>
  <version>0.3.0</version>
  <packaging>pom</packaging>

  <!-- The modules have no parent, so that each can be installed from its own jar and POM. -->
  <modules>
    <module>outbox</module>
    <module>starter</module>
  </modules>

  <properties>
    <checkstyle.repository>${project.basedir}/../..</checkstyle.repository>
  </properties>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.1.4</version>
        <configuration><skip>true</skip></configuration>
      </plugin>
      <plugin>
        <artifactId>maven-checkstyle-plugin</artifactId>
        <version>3.6.0</version>
        <configuration>
          <configLocation>checkstyle.xml</configLocation>
          <consoleOutput>true</consoleOutput>
          <sourceDirectories>
            <directory>${checkstyle.repository}/clients/java/outbox/src</directory>
            <directory>${checkstyle.repository}/clients/java/starter/src</directory>
            <directory>${checkstyle.repository}/clients/conformance/java/src</directory>
            <directory>${checkstyle.repository}/clients/conformance/spring/src</directory>
            <directory>${checkstyle.repository}/examples/java/src</directory>
            <directory>${checkstyle.repository}/examples/spring-shop/orders/src</directory>
            <directory>${checkstyle.repository}/examples/spring-shop/points/src</directory>
            <directory>${checkstyle.repository}/examples/spring/src</directory>
            <directory>${checkstyle.repository}/examples/spring-rocketmq/src</directory>
            <directory>${checkstyle.repository}/examples/java8/src</directory>
            <directory>${checkstyle.repository}/examples/frameworks/spring/src</directory>
            <directory>${checkstyle.repository}/examples/frameworks/rocketmq_admin/src</directory>
          </sourceDirectories>
        </configuration>
        <dependencies>
          <dependency>
            <groupId>com.puppycrawl.tools</groupId>
            <artifactId>checkstyle</artifactId>
            <version>12.3.1</version>
          </dependency>
        </dependencies>
      </plugin>
    </plugins>
  </build>
</project>
