//! The Chinese texts.

use super::{Story, Words};
use crate::record::{Action, Actor};
use crate::sandbox::Backend;
use crate::scenario::Scenario;

pub const WORDS: Words = Words {
    code: "zh-CN",
    heading: "consign 实验室",
    introduction: "每个场景重现提交、消息与业务效果之间的一种故障：先按常见写法运行，再用 consign 运行。进程会真正崩溃，\
                   两次运行接受同样的审计。",
    passed: "通过：每个常见写法都暴露了缺陷，consign 一侧没有任何缺陷",
    failed: "未通过：某个常见写法没有暴露缺陷，或 consign 一侧有缺陷",
    scenario: "场景",
    failure: "故障",
    backend: "后端",
    naive: "常见写法",
    consign: "使用 consign",
    lost: "丢失",
    doubled: "重复",
    wrong: "错误",
    no_defect: "没有问题",
    order: "订单",
    orders: "订单",
    left_out: "个步骤省略",
    counted: "数字来自每一侧运行后对业务表和队列的查询；图中是那一次运行的真实步骤。",
};

pub const fn actor(actor: Actor) -> &'static str {
    match actor {
        Actor::Shop => "下单服务",
        Actor::Relay => "relay",
        Actor::OtherRelay => "relay 2",
        Actor::Consumer => "消费者",
        Actor::OtherConsumer => "消费者 2",
        Actor::CheckBack => "回查",
        Actor::Operator => "环境",
    }
}

pub const fn action(action: Action) -> &'static str {
    match action {
        Action::Charged => "已扣款",
        Action::Declined => "被拒付",
        Action::NothingFound => "查询不到",
        Action::Withheld => "不重发，等待",
        Action::LeftToOperator => "交由人工",
        Action::KeyForgotten => "幂等键过期",
        Action::RequestRefused => "请求被拒绝",
        Action::Started => "重新启动",
        Action::Crashed => "进程崩溃",
        Action::OrderCommitted => "提交订单",
        Action::EventCommitted => "在同一事务中提交订单和事件",
        Action::NotYetCommitted => "尚未提交",
        Action::SentBlindly => "发出消息，不等待任何回答",
        Action::Confirmed => "消息已入队，中间件已确认",
        Action::ConfirmedUnroutable => "中间件确认了一条没有进入任何队列的消息",
        Action::TopicMissing => "broker 回答：没有这个主题",
        Action::Unroutable => "消息被退回：没有可去的队列",
        Action::Unknown => "发布结果未知",
        Action::Refused => "消息未被接收",
        Action::TimedOut => "等待回答超时",
        Action::Selected => "读取待发送的行",
        Action::Claimed => "以租约领取该行",
        Action::MarkedSent => "行变为 SENT",
        Action::MarkedNew => "行又变回 NEW",
        Action::Fenced => "迟到的更新被拒绝：租约已过期",
        Action::Paused => "停顿超过租约时间",
        Action::Resumed => "恢复运行",
        Action::Delivered => "收到消息",
        Action::NoMarkerSeen => "查询后认为尚未处理",
        Action::MarkerStored => "单独提交去重记录",
        Action::EffectCommitted => "提交业务效果",
        Action::EffectOpen => "已写入标记和效果，尚未提交",
        Action::SkippedDuplicate => "当作重复消息",
        Action::ConflictRecorded => "记录冲突：同一键，内容不同",
        Action::Stale => "旧版本，不做改动",
        Action::Acknowledged => "确认消息（ack）",
        Action::Requeued => "退回队列头部",
        Action::Failed => "业务失败",
        Action::DeadLettered => "消息连同原因转入死信",
        Action::StillBlocked => "如此反复：后面的消息都过不去",
        Action::LinkDropping => "连接开始丢弃数据",
        Action::LinkRestored => "连接恢复",
        Action::LinkReset => "连接被重置",
        Action::QueueBound => "运维人员补上了队列绑定",
        Action::TopicMade => "运维人员创建了主题",
        Action::MarkersPurged => "清理旧标记",
        Action::PurgeRefused => "清理过新的标记被拒绝",
        Action::LossReported => "status 报告丢失的事件",
        Action::Replayed => "以相同 id 重新发布事件",
        Action::CacheFlushed => "Redis 丢失全部数据",
        Action::HalfSent => "半消息已在 broker",
        Action::EndSent => "发出最终提交，proxy 回答 OK",
        Action::Asked => "broker 询问事务结果",
        Action::AnsweredCommit => "回答：提交",
        Action::AnsweredRollback => "回答：回滚",
        Action::LeftOpen => "不作回答：结果尚未确定",
        Action::DatabaseDown => "数据库没有回答",
        Action::DatabaseBack => "数据库恢复",
        Action::StillAtWork => "处理时间超过消息的不可见时间",
        Action::JoinedGroup => "加入消费组，再均衡开始",
        Action::KeyFenced => "回滚标记已提交：谁也不能再提交",
        Action::LocalRolledBack => "标记被拒绝，本地事务回滚",
        Action::HalfDiscarded => "broker 问满次数，放弃了这条消息",
        Action::NoCheckBack => "不再有回查",
        Action::Found => "已提交的消息都在主题中找到",
    }
}

#[expect(clippy::too_many_lines, reason = "a text for each scenario")]
pub const fn story(id: Scenario) -> Story {
    match id {
        Scenario::CommitThenSend => Story {
            title: "先提交再发送，中间崩溃",
            failure: "订单已提交，进程在发送消息前崩溃。下游永远不知道这笔订单。",
            naive: "先提交订单，再发布消息；在第三笔订单提交后崩溃。",
            consign: "订单和事件在同一事务中提交；之后无论哪个 relay 运行，都会把它发布出去。",
        },
        Scenario::SendThenCommit => Story {
            title: "先发送再提交，中间崩溃",
            failure: "消息已发出，进程在提交订单前崩溃。别人处理了一笔不存在的订单。",
            naive: "在未提交的事务里发布消息，以为这样不会遗漏；在第三次提交前崩溃。",
            consign: "事件是同一事务中的一行：事务回滚，事件也不存在。",
        },
        Scenario::ClaimWithoutLease => Story {
            title: "两个 relay 读到同样的行",
            failure: "为了保险，或因为一次部署，第二个 relay 启动了。两个都读取 NEW 的行并发布。",
            naive: "两个 relay 各自 SELECT 状态为 NEW 的行，发布，再标记 SENT。",
            consign: "领取时用 SKIP LOCKED 加锁（SQLite 用写锁），并以租约只交给一个 relay。",
        },
        Scenario::DurableWithoutConfirms => Story {
            title: "持久队列，但没有发布确认",
            failure: "持久队列只保住它已有的消息。连接断开时还在途中的消息从未到达。",
            naive: "发布持久消息，不等待任何回答就标记 SENT；第二条之后连接中断。",
            consign: "SENT 必须有这条消息自己的确认；没有确认就是结果未知，以相同事件 id 重新发布。",
        },
        Scenario::SendStatusIgnored => Story {
            title: "不看发送状态",
            failure: "RocketMQ 对每次发送都返回状态。没有人读取的回答（单向发送，或回调为空的异步发送）可能意味着消息从未到达。",
            naive: "发送后不读状态就标记 SENT；第二条之后连接中断。",
            consign: "SENT 必须有这条消息自己的 SEND_OK；其他状态或没有状态都是结果未知，以相同消息 id 重新发送。",
        },
        Scenario::ConfirmWithoutMandatory => Story {
            title: "有确认，没有 mandatory",
            failure: "忘了绑定队列。中间件对无处可去的消息照样确认，因为它已尽其所能。",
            naive: "只等待确认，其他一概不看。",
            consign: "以 mandatory 发布，并把每个退回与其消息配对：不可路由就不是 SENT；行会等到队列绑定为止。",
        },
        Scenario::MissingTopic => Story {
            title: "主题尚不存在",
            failure: "服务先于它的主题上线。broker 不自动创建主题（生产环境理应如此），对每次发送都返回错误。",
            naive: "发送，把错误写进日志，然后标记 SENT：发送毕竟已经返回。",
            consign: "主题不存在就是不可路由，不是 SENT；行会等到运维人员创建主题为止。",
        },
        Scenario::TimeoutMarkedSent => Story {
            title: "把超时当作已发送",
            failure: "中间件的回答没有按时到达。通常它已收到，于是标记 SENT，而这一次它没有收到。",
            naive: "超时后同样标记 SENT。",
            consign: "超时是结果未知，绝不是 SENT；通向 SENT 的类型必须携带证明。",
        },
        Scenario::SettleWithoutToken => Story {
            title: "relay 停顿后的迟到更新",
            failure: "一个 relay 停顿超过租约：长时间垃圾回收、机器冻结。另一个接手并完成，随后前者恢复，写下它仍然相信的状态。",
            naive: "只按行 id 更新：它写的 NEW 覆盖了对方的 SENT，消息再次发出。",
            consign: "每次领取都有新的随机令牌，记录结果时必须带上它；迟到的更新被拦截，不改动任何行。",
        },
        Scenario::HalfThenDied => Story {
            title: "半消息之后、提交之前崩溃",
            failure: "半消息已在 broker，生产者在本地事务提交前崩溃。broker 向另一个实例回查。",
            naive: "凭内存知道哪些失败了，其余一律回答提交。",
            consign: "查找标记；超过最长本地事务时间后写入回滚标记，提交成功才回答回滚。",
        },
        Scenario::DiedBeforeFinalCommit => Story {
            title: "已提交，最终提交之前崩溃",
            failure: "本地事务已提交，生产者在告知 broker 前崩溃。broker 来询问。",
            naive: "凭内存知道哪些提交了，其余一律回答回滚；而内存是新的。",
            consign: "标记与订单一起提交：任何能看到数据库的实例都回答提交。",
        },
        Scenario::CheckBackWhileOpen => Story {
            title: "事务未结束时收到回查",
            failure: "本地事务还在进行，broker 就来询问。去查的人找不到订单，而它随后提交。",
            naive: "读订单行：没有就回滚。订单随后提交，生产者在最终提交前崩溃，broker 不再询问。",
            consign: "事务可能未结束时什么也不说；之后回滚标记占用其键，使它必定提交失败。订单重新受理。",
        },
        Scenario::CheckBackGivenUp => Story {
            title: "broker 不再回查",
            failure: "无人回答的时间超过了 broker 的询问次数。它搁置半消息，不再询问。",
            naive: "本可从订单表正确回答，但回来得太晚。",
            consign: "在主题中查找已提交标记的消息，缺少的重新发送。",
        },
        Scenario::CheckBackWithoutDatabase => Story {
            title: "数据库不可达时收到回查",
            failure: "本地事务已提交，生产者已崩溃，broker 去问一个连不上数据库的实例。",
            naive: "查找订单；查询出错就当作没有：回滚。",
            consign: "出错不是回答，什么也不说，broker 会再问。数据库恢复后，标记知道结果。",
        },
        Scenario::RetryWithNewId => Story {
            title: "重试时换了消息 id",
            failure: "relay 在中间件确认之后、记录之前崩溃。重试是对的，换新的消息 id 不对：消费者认不出它是副本。",
            naive: "每次发布都生成新的消息 id，消费者按消息 id 去重。",
            consign: "所有副本都带同一个事件 id，标记按业务键保存。",
        },
        Scenario::AckBeforeCommit => Story {
            title: "提交之前就确认",
            failure: "消息已确认，消费者在提交业务效果前崩溃。中间件已经忘记了它。",
            naive: "收到即确认（自动确认也一样），然后处理；在第三条消息处崩溃。",
            consign: "确认需要许可，而只有提交才给出许可；消息会再次投递。",
        },
        Scenario::OffsetBeforeTransaction => Story {
            title: "位点提交得太早",
            failure: "消费者先提交了记录的位点（offset），在提交业务事务之前崩溃。重启后，消费组从下一条记录继续。",
            naive: "收到记录就提交位点；由其他线程处理记录时，自动提交也可能如此。在第三条记录处崩溃。",
            consign: "这条记录及其之前所有记录的事务都提交之后才提交位点，因此消费组会再次读到它。",
        },
        Scenario::LostAckWithoutMarker => Story {
            title: "确认丢失，又没有去重",
            failure: "效果已提交，消费者在确认前崩溃。消息理所当然地再次到来。",
            naive: "提交效果，再确认，不保存任何标记。",
            consign: "标记与效果在同一事务中：第二份是重复，只需确认。",
        },
        Scenario::MarkerOutsideTransaction => Story {
            title: "去重记录在事务之外",
            failure: "先单独写入标记，消费者在产生效果前崩溃。消息再次到来，被当作重复。",
            naive: "先以主键插入消息 id，再开始业务事务。",
            consign: "标记与效果要么一起提交，要么都不提交。",
        },
        Scenario::RedisSetnxAlone => Story {
            title: "只靠 Redis SETNX",
            failure: "Redis 与数据库无法一起提交。先写 Redis，崩溃就丢失效果；之后 Redis 遗忘，副本就造成重复。",
            naive: "先 SET NX，再产生效果；在第三条消息处崩溃。之后 Redis 被清空，relay 重发第一条。",
            consign: "Redis 只是过滤器，在提交之后才写入，且只作提示；由数据库中的标记决定。",
        },
        Scenario::SelectThenInsert => Story {
            title: "先查询再写入",
            failure: "两个消费者同时拿到同一消息的副本。都去查询，都没查到，都去执行。",
            naive: "SELECT 该订单是否已有记录；没有就加积分。",
            consign: "直接插入标记，由唯一键裁决；第二个等待、发现已被占用，然后比较内容。",
        },
        Scenario::IdOnlyDedup => Story {
            title: "同一键，内容不同",
            failure: "同一个键带着另一个金额再次到来：更正、程序错误，或两个系统共用编号。当作重复就会消失，而且无人知晓。",
            naive: "在业务事务中记录键，除此之外什么都不比较。",
            consign: "同时比较内容。内容不同就是冲突，先记录，再确认消息。",
        },
        Scenario::BatchAckOverUnfinished => Story {
            title: "批量确认了未完成的消息",
            failure: "多条消息并行处理。最后一条最先完成，于是确认到它为止的全部；此时进程崩溃，其余仍在处理。",
            naive: "在已完成的最大编号处批量确认（或提交偏移量）。",
            consign: "只确认已返回的提交所覆盖的消息，逐条或按完整前缀。",
        },
        Scenario::RedeliveryStorm => Story {
            title: "重复投递风暴",
            failure: "消费者在一批结束时才确认，却一再在此之前崩溃：每次整批消息都会回来。",
            naive: "十条消息一起确认；在确认前崩溃三次；没有标记。",
            consign: "同样的崩溃：整批只提交一次，之后的副本都是重复。",
        },
        Scenario::PoisonAtTheHead => Story {
            title: "毒消息堵在队首",
            failure: "有一条消息永远无法处理。退回后它又排在第一位，其他消息永远等在后面。",
            naive: "出错就把消息退回队列。",
            consign: "重试在数据库中等待，不堵在队首；最后一次之后，消息连同原因转入死信，算作已记录。",
        },
        Scenario::PoisonInAMessageGroup => Story {
            title: "消息组里的毒消息",
            failure: "顺序消费组按次序逐条投递同一消息组。其中一条永远无法处理：它一再回来，后面的消息永远不来。",
            naive: "出错就让消息很快重新可见；像经典的顺序监听器一样，重试次数近乎无限。",
            consign: "原因也可能是系统故障，因此只保存消息的副本并报告消息组受阻。运维人员用 consign skip 将它转入死信，消息组随即继续。",
        },
        Scenario::HandleExpired => Story {
            title: "处理慢于不可见时间",
            failure: "收到的消息在一段时间内对别人不可见。处理用了更久，第一个消费者还在工作，另一个消费者又收到了它。",
            naive: "两个消费者都发放积分。迟到的确认被忽略，也不报错。",
            consign: "处理期间延长不可见时间；后到者会找到标记。",
        },
        Scenario::RebalanceInTransaction => Story {
            title: "事务进行中发生再均衡",
            failure: "第一个消费者的事务尚未提交，第二个消费者加入了消费组。一个分区被转移，新的持有者也收到了尚未处理完的记录。",
            naive: "以为每个分区只有一个持有者，因此不保存去重记录。两个消费者都发放了积分。",
            consign: "两个事务插入同一个标记，只有一个生效。原持有者不再为该分区提交位点。",
        },
        Scenario::StaleOverwrite => Story {
            title: "旧版本覆盖新版本",
            failure: "订单的两个版本乱序到达，例如在重试之后。两条都是新消息，但后到的是旧状态。",
            naive: "正确地记录消息 id，然后用后到的内容覆盖副本。",
            consign: "顺序校验在同一事务中保存每个聚合的版本：旧版本过期，不做改动。",
        },
        Scenario::PurgeBeforeHorizon => Story {
            title: "去重记录清理得太早",
            failure: "为了让表保持小巧而删除标记。随后有人重放昨晚的事件，已没有任何东西认识它们。",
            naive: "夜间任务清空标记表。",
            consign: "清理命令知道重试与重放的期限，拒绝更短的保留时间；标记仍然在。",
        },
        Scenario::StrayReader => Story {
            title: "队列上有另一个读取者",
            failure: "一个被遗忘的程序从消费者的队列中取走了两条消息。中间件早已确认，所以对应的行是 SENT。",
            naive: "所有行都是 SENT，队列也是空的，丢失不会被发现。",
            consign: "持续核对已发送的事件与去重记录，报告缺少两个事件；修复命令将它们重新发送。",
        },
        Scenario::ChargeInsideTransaction => Story {
            title: "在事务内扣款",
            failure: "事务尚未提交就调用服务商，进程在 COMMIT 之前崩溃。回滚撤不回已经发生的扣款。",
            naive: "先调用服务商再提交订单：扣了款却没有订单。",
            consign: "请求是同一事务中的一行。没有提交就不会发出。",
        },
        Scenario::ChargeAfterCommit => Story {
            title: "提交之后再扣款",
            failure: "订单已经提交，进程在调用服务商之前崩溃。",
            naive: "先提交再调用：订单永远没有扣款。",
            consign: "请求随订单一同提交，由下一个 relay 发出。",
        },
        Scenario::RetryWithNewKey => Story {
            title: "每次重试换一个键",
            failure: "服务商已经扣款，网关却返回 503。服务商只凭幂等键识别重复请求。",
            naive: "每次尝试都生成新键，重试就成了第二笔扣款。",
            consign: "幂等键来自事件 ID，重试得到的是第一次的答复。",
        },
        Scenario::ResendOnHangUp => Story {
            title: "连接断开后重发",
            failure: "不支持幂等键的服务商扣款后断开连接，看上去和空闲连接被关闭一模一样。",
            naive: "客户端库发现连接在答复前关闭，便自动重发。",
            consign: "只要发出过一个字节，结果就是未知。事件转为 DEAD 交由人工，不再重发。",
        },
        Scenario::KeyForgotten => Story {
            title: "幂等键已过期",
            failure: "答复丢失，而重试到达时这个键已在服务商处过期。",
            naive: "无论隔了多久，都用同一个键重试。",
            consign: "记录存疑的起始时间，也知道键的保留期限；过期后交由人工。",
        },
        Scenario::LookupTooEarly => Story {
            title: "查询得太早",
            failure: "连接断开时服务商仍在处理，此时查询还查不到。",
            naive: "把查不到当作没有执行，于是重发。",
            consign: "超过服务商的最长处理时间后，查不到才算数。下一次查询找到了这笔扣款。",
        },
        Scenario::DeclinedIsRetried => Story {
            title: "把拒付当故障重试",
            failure: "服务商返回 402。这是业务结论，而不是故障。",
            naive: "反复重试后放弃。订单仍显示已支付，顾客毫不知情。",
            consign: "答复与后续事件一同记录，商店据此把订单标为拒付。",
        },
        Scenario::AnswerBesideTransaction => Story {
            title: "答复存在事务之外",
            failure: "API 提交订单后、答复之前崩溃，客户端重发请求。",
            naive: "提交之后才保存键和答复，重发时什么也查不到。",
            consign: "键、订单和答复在同一个事务里，重发得到原来的答复。",
        },
        Scenario::LockShorterThanWork => Story {
            title: "锁比处理先到期",
            failure: "处理时间超过了键上锁的有效期，客户端在此期间重发。",
            naive: "重发的请求发现锁已过期，与第一个请求同时执行。",
            consign: "未提交的事务就是锁。重发的请求等它结束，并得到它的答复。",
        },
        Scenario::TokenOnly => Story {
            title: "同一个键，不同的金额",
            failure: "客户端把用过的键用于另一个金额。",
            naive: "照样返回旧答复，客户端以为新金额的订单已经生成。",
            consign: "标记里存有请求的指纹：返回 422。",
        },
        Scenario::LateToken => Story {
            title: "清理之后才到的重发",
            failure: "旧的键已被删除，长期离线的客户端又发来同一个请求。",
            naive: "不认识这个键，于是再下一单。",
            consign: "键自带时间，早于标记保留期的键得到 410。",
        },
    }
}

pub const fn backends(id: Scenario) -> &'static str {
    match id {
        Scenario::DurableWithoutConfirms => {
            "RabbitMQ：连接丢弃数据后被切断。内嵌队列：队列文件被他人锁住，进程带着未完成的写入崩溃。"
        }
        Scenario::SendStatusIgnored => "RocketMQ：通往 proxy 的连接丢弃数据后被切断。",
        Scenario::ConfirmWithoutMandatory => {
            "RabbitMQ 会确认并退回。内嵌队列：向主题绑定的队列插入了零行，而没有人检查行数。"
        }
        Scenario::MissingTopic => "RocketMQ（autoCreateTopicEnable=false）或 Kafka。",
        Scenario::TimeoutMarkedSent => "RabbitMQ 和 RocketMQ：连接丢弃消息。内嵌队列：队列文件被他人锁住。",
        Scenario::HalfThenDied | Scenario::DiedBeforeFinalCommit | Scenario::CheckBackWhileOpen => {
            "RocketMQ：事务消息主题。"
        }
        Scenario::CheckBackGivenUp => "RocketMQ：事务消息主题，broker 每秒询问一次，共五次。",
        Scenario::CheckBackWithoutDatabase => "RocketMQ：事务消息主题。数据库地址接受连接，但什么也不说。",
        Scenario::RedisSetnxAlone => {
            "内置组件上由一个独立的 SQLite 文件代替 Redis；否则在 MySQL（或 PostgreSQL）和 RabbitMQ 之外还需要 Redis。"
        }
        Scenario::PoisonInAMessageGroup => {
            "RocketMQ：FIFO 主题和 consumeMessageOrderly 的消费组；其他主题不会阻塞别的消息。"
        }
        Scenario::HandleExpired => "RocketMQ：不可见时间 10 秒。",
        Scenario::OffsetBeforeTransaction => "Kafka：只有一个分区的主题。",
        Scenario::RebalanceInTransaction => "Kafka：有两个分区的主题，每个分区一条记录。",
        _ if matches!(id.backends(), [Backend::Effects]) => {
            "任何数据库：此处为 SQLite 和本机上的模拟服务商。"
        }
        _ => "任何数据库和任何中间件：内嵌队列，以及 MySQL（或 PostgreSQL）加独立部署的中间件。",
    }
}
