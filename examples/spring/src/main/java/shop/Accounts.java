package shop;

import org.apache.ibatis.annotations.Mapper;
import org.apache.ibatis.annotations.Update;

@Mapper
public interface Accounts {
    @Update("UPDATE account SET points = points + #{amount} WHERE id = #{account}")
    int addPoints(OrderPaid order);
}
