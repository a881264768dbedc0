package shop;

import org.springframework.data.repository.CrudRepository;

public interface Awards extends CrudRepository<Award, Long> {}
